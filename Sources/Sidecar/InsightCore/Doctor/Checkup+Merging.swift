import DeliveryCore
import SidecarCore
import TextFormats

/// Makes one checkup of a cluster from those of its members, so that the findings do not depend on who is asked.
extension Checkup {
  /// `others` are the checkups of the other members that have answered, by name; nil for a member without a sidecar.
  /// They were made within `askedMilliseconds` before this one.
  package mutating func merge(_ others: [String: Checkup?], askedMilliseconds: Int64 = .max / 2) {
    guard let name, members.count > 1 else { return }
    let parts = others.compactMapValues(\.self).sorted { $0.key < $1.key }
    var all = Dictionary(uniqueKeysWithValues: parts.map { ($0.key, $0.value) })
    all[name] = self
    for place in members.indices {
      let member = members[place].name
      let part = all[member]
      guard part != nil || others.keys.contains(member) else { continue }
      var state = part?.ownState ?? MemberState()
      let ahead = (part?.wallMilliseconds ?? wallMilliseconds) - wallMilliseconds
      state.clockAheadMilliseconds = ahead > 0 ? ahead : min(0, ahead + askedMilliseconds)
      members[place].state = state
    }
    for (member, part) in parts { add(part, of: member) }
    attached.sort { ($0.name, $0.member) < ($1.name, $1.member) }
    let hasAllAnswers = members.allSatisfy { $0.state != nil || $0.isDown }
    for place in caches.indices {
      let name = caches[place].name
      caches[place].compare(all.mapValues { $0.caches.first { $0.name == name } })
      if hasAllAnswers { caches[place].subscribers.settleAbsences() }
    }
    if hasAllAnswers { listeners.callbacks.settleAbsences() }
  }

  /// Turns a member's checkup into that of a sidecar that is attached to it, which then adds its own facts.
  package mutating func pass(to sidecar: String) {
    certificates.removeAll { $0.machine == sidecar }
    for place in certificates.indices where certificates[place].machine == nil { certificates[place].machine = name }
    for place in revocationFiles.indices where revocationFiles[place].machine == nil {
      revocationFiles[place].machine = name
    }
    if let place = members.firstIndex(where: { $0.name == name }) { members[place].state = ownState }
    store.disks = []
    name = sidecar
  }

  private var ownState: MemberState {
    MemberState(
      refusedReload: refusedReload, configDifference: configDifference, isDiskFull: store.isDiskFull, disks: store.disks
    )
  }

  private mutating func add(_ part: Checkup, of member: String) {
    // The member's heartbeat has told of one of its certificates, as it was a while ago.
    certificates.removeAll { $0.machine == member }
    for var certificate in part.certificates {
      certificate.machine = certificate.machine ?? member
      if !certificates.contains(certificate) { certificates.append(certificate) }
    }
    for var file in part.revocationFiles {
      file.machine = member
      revocationFiles.append(file)
    }
    attached += part.attached
    listeners.callbacks.takeConnected(among: part.listeners.callbacks, of: member)
    sharedNames.merge(part.sharedNames) { own, others in own == others ? own : "\(own), \(others)" }
    store.isAPIWider = store.isAPIWider || part.store.isAPIWider
    refusedClients += part.refusedClients.filter { !refusedClients.contains($0) }
    store.openURLs += part.store.openURLs.filter { !store.openURLs.contains($0) }
    for cache in part.caches {
      if let place = caches.firstIndex(where: { $0.name == cache.name }) {
        caches[place].add(cache, of: member)
      } else {
        var foreign = cache
        foreign.survey = AgeSurvey()
        caches.append(foreign)
      }
    }
  }
}

extension Checkup.Cache {
  /// These may differ from member to member.
  private static let ownSettings: Set = ["subscribers", "share"]

  /// The settings on which all members must agree, each in one spelling.
  package static func sharedSettings(of policy: CachePolicy) -> [String: String] {
    var writer = JSONWriter()
    writer.object { policy.encode(into: &$0) }
    guard case .object(let members)? = try? JSONValue(parsing: writer.bytes, maxBytes: .max) else {
      preconditionFailure("a policy is written as a JSON object")
    }
    var settings: [String: String] = [:]
    for member in members where !ownSettings.contains(member.name) {
      settings[member.name] = if case .text(let text) = member.value { text } else { member.value.jsonText }
    }
    // These defaults follow from the TTLs, which are compared themselves.
    for name in ["silence", "max-silence"] {
      settings[name] = policy.given[name].map { settings[name] ?? $0 }
    }
    return settings
  }

  fileprivate mutating func add(_ other: Checkup.Cache, of member: String) {
    for var hook in other.hooks {
      if hook.machine == nil { hook.place(on: member) }
      // A sidecar that has just moved to another member may still be known to the former one.
      if !hooks.contains(where: { $0.source == hook.source }) { hooks.append(hook) }
    }
    toldMilliseconds = [toldMilliseconds, other.toldMilliseconds].compactMap(\.self).min()
    heardMilliseconds = [heardMilliseconds, other.heardMilliseconds].compactMap(\.self).min()
    unreportedBlobs += other.unreportedBlobs
    // Until its next count, a member lacks the entries that were registered at the others.
    if other.isCounted, other.liveEntries > liveEntries {
      liveEntries = other.liveEntries
      liveBytes = other.liveBytes
      unsizedEntries = other.unsizedEntries
    }
    limitTrouble.kept = limitTrouble.kept ?? other.limitTrouble.kept
    limitTrouble.storedBytes = limitTrouble.storedBytes ?? other.limitTrouble.storedBytes
    keepsEntriesWithoutFile = keepsEntriesWithoutFile || other.keepsEntriesWithoutFile
    hasTemporaryRoots = hasTemporaryRoots || other.hasTemporaryRoots
    if other.actions?.problem != nil, actions?.problem == nil { actions = other.actions }
    subscribers.takeConnected(among: other.subscribers, of: member)
    waitingCallbacks.merge(other.waitingCallbacks) { own, _ in own }
    for folder in other.folders {
      add(folder, isCurrent: other.subscribers.contains { $0.janitor?.root == folder.root })
    }
    folders.sort { ($0.root, $0.place) < ($1.root, $1.place) }
  }

  /// A member remembers a folder for a while after its janitor has moved to another member.
  private mutating func add(_ folder: JanitorCensus, isCurrent: Bool) {
    guard let known = folders.firstIndex(where: { $0.root == folder.root && $0.place == folder.place }) else {
      return folders.append(folder)
    }
    if isCurrent { folders[known] = folder }
  }

  /// `versions` has this cache as each member has it, or nil.
  fileprivate mutating func compare(_ versions: [String: Checkup.Cache?]) {
    lackingMembers = versions.filter { $0.value == nil }.keys.sorted()
    let settings = versions.compactMapValues { $0?.settings }
    disagreements = Set(settings.values.flatMap(\.keys)).sorted().compactMap { setting in
      let values = settings.mapValues { $0[setting] ?? "" }
      return Set(values.values).count > 1 ? Checkup.Disagreement(setting: setting, values: values) : nil
    }
  }
}

extension [Checkup.Subscriber] {
  fileprivate mutating func takeConnected(among others: [Checkup.Subscriber], of member: String) {
    for var subscriber in others where subscriber.isConnected {
      guard let place = firstIndex(where: { $0.name == subscriber.name }), !self[place].isConnected else { continue }
      subscriber.isElsewhere = true
      subscriber.sidecar = member
      subscriber.backlog = self[place].backlog
      self[place] = subscriber
    }
  }

  /// All running members have answered, so a subscriber that none of them has is away.
  fileprivate mutating func settleAbsences() {
    for place in indices where !self[place].isConnected {
      self[place].isElsewhere = false
      self[place].sidecar = nil
    }
  }
}

extension Checkup.Hook {
  /// Marks it as a hook of another machine.
  package mutating func place(on name: String) {
    machine = name
    source += " on \(name)"
  }
}

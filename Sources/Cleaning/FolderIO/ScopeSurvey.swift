import FolderCore
import Glibc
import Primitives
import References
import SystemCalls
import TextFormats

/// What the files of one cache of Bazel or Nix name, and when each was last needed, by the times of the files.
struct ScopeSurvey: Sendable {
  private struct Action {
    /// The latest times of the action, of its archive, and of all that need it.
    var times: FileTimes
    /// The change time of the content that was read.
    let changedAt: Int64
  }

  /// An action that has to be read.
  private struct Unread {
    let entry: FolderEntry
    let wasReadByClient: Bool
    let wouldBeTraced: Bool
  }

  private(set) var graph = ReferenceGraph()
  /// The actions that have to go for lack of a file, with that file.
  private(set) var ended: [Bytes: Bytes] = [:]
  /// False in a folder that only has one of the names.
  private(set) var hasActions = false
  /// Why the actions are unread, and all files stay. See `TracedReads`.
  private(set) var objection: KeepReason?
  /// The actions whose access times the reading has set.
  private(set) var traced: [Bytes] = []
  private var ranking: (ranks: ReferenceRanks, madeAt: Int64)?
  private let scope: ReferenceScope
  private let files: ActionFiles
  private var actions: [Bytes: Action] = [:]
  private var missing = MissingFiles()
  private var listingFailure: String?

  init(of scope: ReferenceScope, in files: ActionFiles) {
    self.scope = scope
    self.files = files
  }

  /// Why it is unknown whether an action names this file; nil if that is known.
  func doubt(about key: Bytes) -> String? { listingFailure ?? graph.doubt(about: key) }

  /// The times of a file together with those of all that need it.
  func times(of key: Bytes, own: FileTimes) -> FileTimes {
    if let action = actions[key] { return own.joined(with: action.times) }
    return timesOfReferrers(of: key).map(own.joined) ?? own
  }

  private func timesOfReferrers(of key: Bytes) -> FileTimes? {
    let all = graph.directReferrers(of: key).compactMap { actions[$0]?.times }
    return all.first.map { first in all.reduce(first) { $0.joined(with: $1) }.justAfter }
  }

  mutating func forgetRanks() { ranking = nil }

  /// Nil if the file ranks by its own times. `use` gives the time by which a single file would rank.
  mutating func rank(of key: Bytes, usedAt: Int64, by use: (FolderEntry) -> Int64) -> ReferenceRanks.Rank? {
    if ranking == nil {
      var found = ReferenceRanks.Files()
      for folder in [scope.actionFolder, scope.blobFolder] {
        // The walk reports a folder that cannot be listed.
        try? files.forEachFile(in: folder.array) { key, status in
          found.add(key, usedAt: use(files.entry(key.array, status)))
        }
      }
      ranking = (ReferenceRanks(of: found, in: graph), wallMilliseconds())
    }
    guard let ranking, usedAt <= ranking.madeAt else { return nil }
    return ranking.ranks.rank(of: key)
  }

  /// Reads the actions that are new or have changed, unless they are skipped. Without `expiry`, the reading cannot wait.
  mutating func update(
    _ tracedReads: TracedReads, awaiting expiry: Retention?, skipping isSkipped: (FolderEntry) -> Bool
  ) {
    let files = files
    let hasBlobFolder = files.presence(at: scope.blobFolder.array) != .absent
    // ccache has the keys of Bazel's results too, and a server may keep the outputs in another place.
    guard hasBlobFolder || scope.kind == .nix else { return }
    let folder = scope.actionFolder.array
    // A read from before the archives were moved away has not missed them.
    let lackingSince = hasBlobFolder ? .min : (try? files.status(folder).times.modified) ?? .max
    listingFailure = files.linkedResults(in: scope)
    // They may have gone since. The others fail again.
    for key in graph.unreadable[scope, default: [:]].keys { graph.remove(key) }
    var unread: [Unread] = []
    var hasOverdue = false
    do {
      try files.forEachAction(in: folder) { key, status in
        hasActions = true
        let entry = files.entry(key.array, status)
        if expiry?.isOverdue(entry) == true { hasOverdue = true }
        guard actions[key]?.changedAt != entry.times.changed, !isSkipped(entry) else { return }
        let showsClientsRead = entry.times.isReadSinceChange && status.canBeReadWithoutTrace
        unread.append(
          Unread(
            entry: entry, wasReadByClient: showsClientsRead && entry.times.accessed >= lackingSince,
            wouldBeTraced: tracedReads != .always && files.wouldTraceRead(of: entry.path, status)))
      }
    } catch {
      if !error.isAbsence { listingFailure = "\(files.root.shown(folder)) cannot be read: \(error)" }
    }
    if listingFailure != nil { hasActions = true }
    let traceable = unread.filter(\.wouldBeTraced).map(\.entry)
    let isDue = hasOverdue || traceable.allSatisfy { expiry?.isExpired($0) != false }
    objection = traceable.isEmpty ? nil : tracedReads.objection(isDue: isDue)
    guard objection == nil else { return }
    traced += traceable.map { Bytes($0.path) }
    for one in unread { read(Bytes(one.entry.path), one.entry.times, wasReadByClient: one.wasReadByClient) }
    if scope.kind == .nix { passTimesToClosures() }
    findEnded()
  }

  private mutating func read(_ key: Bytes, _ own: FileTimes, wasReadByClient: Bool) {
    var reading = files.read(key).reading
    if case .useless(let reason) = reading { reading = .failed("\(key) cannot be read: \(reason)") }
    graph.take(reading, of: key, alsoNaming: NixKey(key).map { [$0.listing] } ?? [])
    missing.note(key, lacks: nil)
    if case .failed = reading { return }
    let archive = graph.archive(of: key).flatMap(files.path).flatMap { try? files.entry($0, files.status($0)) }
    let times = archive.map { own.joined(with: $0.times) } ?? own
    actions[key] = Action(times: times, changedAt: own.changed)
    guard wasReadByClient, case .found(_, _, let blobs) = reading else { return }
    guard let absent = blobs.first(where: { files.presence(of: $0) == .absent }) else { return }
    missing.note(key, lacks: absent)
    missing.noteRead(of: key, at: own.accessed)
  }

  private mutating func passTimesToClosures() {
    for key in graph.orderOfDeletion(Array(actions.keys)) {
      guard let own = actions[key]?.times, let inherited = timesOfReferrers(of: key) else { continue }
      // A path's own archive goes before its references.
      actions[key]?.times = own.joined(with: inherited.justAfter)
    }
  }

  private mutating func findEnded() {
    ended = [:]
    let now = wallMilliseconds()
    for action in missing.byAction.keys where ended[action] == nil {
      guard let file = missing.file(ending: action, at: now) else { continue }
      for key in graph.orderOfDeletion([action]) { ended[key] = file }
    }
  }
}

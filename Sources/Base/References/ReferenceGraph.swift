import Primitives

/// Which entries name which. `clean` and the janitors ask it before a deletion: what a kept file names is kept too, and a
/// referrer goes before the files that it names.
package struct ReferenceGraph: Sendable {
  /// Stands for a key. Clients choose the keys, so the hash has the secret seed of this process. No order depends on it.
  typealias Name = Int

  struct Referrer {
    let key: Bytes
    let names: [Name]
    let archive: Bytes?
  }

  /// The actions that may name any file of their scope, each with the reason why it cannot be read.
  package private(set) var unreadable: [ReferenceScope: [Bytes: String]] = [:]
  private(set) var referrers: [Name: Referrer] = [:]
  private(set) var namedBy: [Name: [Name]] = [:]

  package init() {}

  package var isEmpty: Bool { referrers.isEmpty && unreadable.isEmpty }

  package func has(_ referrer: Bytes) -> Bool { referrers[referrer.hashValue] != nil }

  /// A download of this file counts as a use of the narinfo, because Nix remembers a narinfo and asks only for its archive.
  package func archive(of narInfo: Bytes) -> Bytes? { referrers[narInfo.hashValue]?.archive }

  // MARK: Changes

  /// Replaces what is known of this action.
  package mutating func take(_ reading: ActionReading, of action: Bytes, alsoNaming companions: [Bytes] = []) {
    switch reading {
    case .found(_, _, let blobs):
      let isNarInfo = ReferenceRole(action) == .action(.nix)
      add(action, naming: reading.namedKeys + companions, archive: isNarInfo ? blobs.first : nil)
    case .failed(let reason):
      remove(action)
      if let scope = ReferenceScope(action) { unreadable[scope, default: [:]][action] = reason }
    case .notAnAction, .useless: remove(action)
    }
  }

  package mutating func add(_ key: Bytes, naming keys: [Bytes], archive: Bytes? = nil) {
    remove(key)
    let own = key.hashValue
    let names = Array(Set(keys.lazy.filter { $0 != key }.map(\.hashValue)))
    referrers[own] = Referrer(key: key, names: names, archive: archive)
    for name in names { namedBy[name, default: []].append(own) }
  }

  package mutating func remove(_ key: Bytes) {
    if !unreadable.isEmpty, let scope = ReferenceScope(key) {
      unreadable[scope]?[key] = nil
      if unreadable[scope]?.isEmpty == true { unreadable[scope] = nil }
    }
    let own = key.hashValue
    for name in referrers.removeValue(forKey: own)?.names ?? [] {
      if let place = namedBy[name]?.firstIndex(of: own) { namedBy[name]?.remove(at: place) }
      if namedBy[name]?.isEmpty == true { namedBy[name] = nil }
    }
  }

  // MARK: Questions

  package func directReferrers(of key: Bytes) -> [Bytes] {
    namedBy[key.hashValue]?.compactMap { referrers[$0]?.key } ?? []
  }

  /// A referrer that stays, and so keeps this file. The members of a ring do not keep each other, or none would ever go.
  package func keeper(of key: Bytes, stays: (Bytes) -> Bool) -> Bytes? {
    lazy var needed = closure(of: key.hashValue)
    for name in namedBy[key.hashValue] ?? [] {
      guard let referrer = referrers[name], stays(referrer.key) else { continue }
      if !needed.contains(name) { return referrer.key }
    }
    return nil
  }

  /// Why it is unknown whether an action names this file; nil if that is known.
  package func doubt(about key: Bytes) -> String? {
    guard !unreadable.isEmpty, ReferenceRole(key) != .action(.bazel), let scope = ReferenceScope(key) else {
      return nil
    }
    return unreadable[scope]?.values.first
  }

  /// These keys and all entries that need them. Unless they form a ring, each comes before those that it names.
  package func orderOfDeletion(_ keys: [Bytes]) -> [Bytes] {
    var ordered: [Bytes] = []
    var seen: Set<Name> = []
    for key in keys where seen.insert(key.hashValue).inserted {
      var path = [(key: key, rest: namedBy[key.hashValue, default: []][...])]
      while let last = path.indices.last {
        guard let next = path[last].rest.popFirst() else {
          ordered.append(path.removeLast().key)
          continue
        }
        guard seen.insert(next).inserted, let referrer = referrers[next] else { continue }
        path.append((referrer.key, namedBy[next, default: []][...]))
      }
    }
    return ordered
  }

  /// All entries that need this one, in the order of their deletion.
  package func allReferrers(of key: Bytes) -> [Bytes] { orderOfDeletion([key]).dropLast() }

  private func closure(of start: Name) -> Set<Name> {
    var reached: Set<Name> = []
    var open = [start]
    while let name = open.popLast() {
      for next in referrers[name]?.names ?? [] where reached.insert(next).inserted { open.append(next) }
    }
    return reached
  }
}

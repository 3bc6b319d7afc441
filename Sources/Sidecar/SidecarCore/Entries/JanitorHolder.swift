import Primitives

/// The process to which the name of a root's janitor belongs: the value of `StoreLayout.janitorHolder`. Both kinds of
/// identity are kept in the data directory, so they outlive a host name.
package enum JanitorHolder: Hashable, Sendable {
  case member(id: UInt64)
  /// A sidecar on etcd.
  case machine(String)

  private static let memberPrefix: String = "member "

  package init(value: Bytes) {
    let text: String = String(decoding: value.array, as: UTF8.self)
    if text.hasPrefix(Self.memberPrefix), let id = UInt64(text.dropFirst(Self.memberPrefix.count), radix: 16) {
      self = .member(id: id)
    } else {
      self = .machine(text)
    }
  }

  package var value: Bytes {
    switch self {
    case .member(let id): Bytes(Self.memberPrefix + String(id, radix: 16))
    case .machine(let name): Bytes(name)
    }
  }

  /// `members` are the IDs of a Leasehold cluster. No sidecar on etcd shares their prefix.
  package func isAmong(_ members: Set<UInt64>) -> Bool {
    switch self {
    case .member(let id): members.contains(id)
    case .machine: false
    }
  }
}

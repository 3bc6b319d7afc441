import Primitives
import Raft

// The frames of a handshake:
//
//   hello    oldest version varint · newest version varint · purpose u8 · cluster u64 · sender u64 · addressee u64 ·
//            count · the sender's peer URLs · optionally: has lost data u8
//   welcome  version varint · cluster u64 · member u64
//   refusal  code u8 · two numbers u64 · text
//
// These three frames keep their layout in every version; later versions may append fields. All other frames have the
// version that the welcome states.

/// Versions of the protocol after the handshake that this build supports.
package enum PeerVersion {
  package static let oldest: UInt64 = 2
  package static let newest: UInt64 = 2

  /// The newest version that both sides support; nil if there is none.
  package static func common(with hello: PeerHello) -> UInt64? {
    let version = min(newest, hello.newestVersion)
    return version >= max(oldest, hello.oldestVersion) ? version : nil
  }
}

/// The purpose of a connection.
package enum PeerPurpose: UInt8, Hashable, Sendable, CaseIterable {
  /// `PeerLane.urgent`
  case urgent = 1
  /// `PeerLane.bulk`
  case bulk = 2
  /// One transfer of a snapshot.
  case snapshot = 3
  /// Asks a member for its description. The IDs in the hello are 0 if the sender does not know the cluster yet.
  /// Otherwise it asks for a `Testimony` about itself.
  case describe = 4
}

package struct PeerHello: Hashable, Sendable {
  package var oldestVersion: UInt64
  package var newestVersion: UInt64
  package var purpose: PeerPurpose
  package var clusterID: UInt64
  package var senderID: NodeID
  /// The member that the sender intends to reach.
  package var addresseeID: NodeID
  /// URLs of the sender, for a receiver that does not know it yet.
  package var senderURLs: [String]
  /// With `describe`: the sender has found that its data is wrong, and is about to end.
  package var hasLostData = false
  /// With `describe`: a question to the member's sidecar.
  package var question: String?

  package init(
    purpose: PeerPurpose, clusterID: UInt64, senderID: NodeID, addresseeID: NodeID, senderURLs: [String],
    oldestVersion: UInt64 = PeerVersion.oldest, newestVersion: UInt64 = PeerVersion.newest
  ) {
    self.purpose = purpose
    self.clusterID = clusterID
    self.senderID = senderID
    self.addresseeID = addresseeID
    self.senderURLs = senderURLs
    self.oldestVersion = oldestVersion
    self.newestVersion = newestVersion
  }
}

package struct PeerWelcome: Hashable, Sendable {
  package var version: UInt64
  package var clusterID: UInt64
  package var memberID: NodeID

  package init(version: UInt64, clusterID: UInt64, memberID: NodeID) {
    self.version = version
    self.clusterID = clusterID
    self.memberID = memberID
  }
}

/// The reason why a connection was refused. Each description reads as one line on both sides.
package enum PeerRefusal: Error, Hashable, Sendable, CustomStringConvertible {
  case unknownVersion(oldest: UInt64, newest: UInt64)
  /// `actual` is the cluster of the member that refuses.
  case wrongCluster(actual: UInt64)
  /// `actual` is the member that was reached.
  case wrongMember(actual: NodeID)
  /// The sender is not a member of the cluster.
  case notAMember(NodeID)
  case stopping
  /// The sender has been removed from the cluster permanently.
  case removed(NodeID)
  /// A reason that a later version has added.
  case other(code: UInt8, text: String)

  package var description: String {
    switch self {
    case .unknownVersion(_, let newest) where newest < PeerVersion.oldest: OldestRelease.complaint()
    case .unknownVersion(let oldest, let newest): "speaks only versions \(oldest) to \(newest) of the peer protocol"
    case .wrongCluster(let actual): "belongs to the cluster \(hexadecimal(actual))"
    case .wrongMember(let actual): "is the member \(hexadecimal(actual)), not the one that was meant"
    case .notAMember(let id): "does not have \(hexadecimal(id)) among its members"
    case .stopping: "is stopping"
    case .removed(let id): "knows that \(hexadecimal(id)) has been removed from the cluster"
    case .other(let code, let text): "refused for reason \(code): \(text)"
    }
  }
}

/// Formats an ID as etcd does.
package func hexadecimal(_ id: UInt64) -> String { String(id, radix: 16) }

extension ByteWriter {
  mutating func write(_ hello: PeerHello) {
    writeVarint(hello.oldestVersion)
    writeVarint(hello.newestVersion)
    writeByte(hello.purpose.rawValue)
    writeFixed(hello.clusterID)
    writeFixed(hello.senderID)
    writeFixed(hello.addresseeID)
    writeCount(hello.senderURLs.count)
    for url in hello.senderURLs { writeText(url) }
    if hello.hasLostData || hello.question != nil { writeBool(hello.hasLostData) }
    if let question = hello.question { writeText(question) }
  }

  mutating func write(_ welcome: PeerWelcome) {
    writeVarint(welcome.version)
    writeFixed(welcome.clusterID)
    writeFixed(welcome.memberID)
  }

  mutating func write(_ refusal: PeerRefusal) {
    let (code, first, second): (UInt8, UInt64, UInt64) =
      switch refusal {
      case .unknownVersion(let oldest, let newest): (1, oldest, newest)
      case .wrongCluster(let actual): (2, actual, 0)
      case .wrongMember(let actual): (3, actual, 0)
      case .notAMember(let id): (4, id, 0)
      case .stopping: (5, 0, 0)
      case .removed(let id): (6, id, 0)
      case .other(let code, _): (code, 0, 0)
      }
    writeByte(code)
    writeFixed(first)
    writeFixed(second)
    if case .other(_, let text) = refusal { writeText(text) } else { writeText(refusal.description) }
  }
}

extension ByteReader {
  mutating func readHello() throws(DecodingFailure) -> PeerHello {
    let oldest = try readVarint()
    let newest = try readVarint()
    let offset = offset
    guard let purpose = PeerPurpose(rawValue: try readByte()) else {
      throw .malformed(offset: offset, "an unknown purpose")
    }
    let clusterID = try readFixed(UInt64.self)
    let senderID = try readFixed(NodeID.self)
    let addresseeID = try readFixed(NodeID.self)
    var urls: [String] = []
    for _ in 0..<(try readCount()) { urls.append(try readText()) }
    var hello = PeerHello(
      purpose: purpose, clusterID: clusterID, senderID: senderID, addresseeID: addresseeID, senderURLs: urls,
      oldestVersion: oldest, newestVersion: newest)
    if purpose == .describe, !isAtEnd { hello.hasLostData = try readBool() }
    if purpose == .describe, !isAtEnd { hello.question = try readText() }
    return hello
  }

  mutating func readWelcome() throws(DecodingFailure) -> PeerWelcome {
    let version = try readVarint()
    let clusterID = try readFixed(UInt64.self)
    return PeerWelcome(version: version, clusterID: clusterID, memberID: try readFixed())
  }

  mutating func readRefusal() throws(DecodingFailure) -> PeerRefusal {
    let code = try readByte()
    let first = try readFixed(UInt64.self)
    let second = try readFixed(UInt64.self)
    let text = try readText()
    switch code {
    case 1: return .unknownVersion(oldest: first, newest: second)
    case 2: return .wrongCluster(actual: first)
    case 3: return .wrongMember(actual: first)
    case 4: return .notAMember(first)
    case 5: return .stopping
    case 6: return .removed(first)
    default: return .other(code: code, text: text)
    }
  }
}

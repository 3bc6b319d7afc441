import Primitives
import SidecarCore

/// The calls of Bazel's remote execution API (REAPI) that tell which blobs are in use or new. All of their messages are
/// small, except for the requests that bring blobs.
package enum RemoteCacheCall: String, Hashable, Sendable, CaseIterable {
  case findMissingBlobs = "/build.bazel.remote.execution.v2.ContentAddressableStorage/FindMissingBlobs"
  case batchUpdateBlobs = "/build.bazel.remote.execution.v2.ContentAddressableStorage/BatchUpdateBlobs"
  case getActionResult = "/build.bazel.remote.execution.v2.ActionCache/GetActionResult"
  case updateActionResult = "/build.bazel.remote.execution.v2.ActionCache/UpdateActionResult"
  case write = "/google.bytestream.ByteStream/Write"

  /// How much of the request is read. The requests that bring blobs are not read: the answer to `batchUpdateBlobs` names
  /// them, and the first message of `write` begins with the name.
  package enum Reading: Hashable, Sendable {
    case nothing
    case beginning
    case whole
  }

  package var requestReading: Reading {
    switch self {
    case .findMissingBlobs, .getActionResult, .updateActionResult: .whole
    case .batchUpdateBlobs: .nothing
    case .write: .beginning
    }
  }

  package var readsAnswer: Bool { self != .write }
}

/// What a successful call has told about a cache.
package struct RemoteCacheNews: Hashable, Sendable {
  package struct Action: Hashable, Sendable {
    /// The instance of the server; empty for the only one.
    package var instance: Bytes
    package var digest: BazelDigest
    /// The message `ActionResult`.
    package var result: [UInt8]
  }

  /// Blobs that the server has, and on which the client now relies.
  package var present: [BazelDigest] = []
  package var stored: [BazelDigest] = []
  package var action: Action?

  package init(present: [BazelDigest] = [], stored: [BazelDigest] = [], action: Action? = nil) {
    self.present = present
    self.stored = stored
    self.action = action
  }

  /// - Parameters:
  ///   - request: as much of it as `call.requestReading` says.
  ///   - answer: the answer's message; empty if it is not read.
  package init(_ call: RemoteCacheCall, request: [UInt8], answer: [UInt8]) throws(DecodingFailure) {
    self.init()
    switch call {
    case .findMissingBlobs:
      let missing = Set(try Self.digests(2, in: answer).map(\.hash))
      present = try Self.digests(2, in: request).filter { !missing.contains($0.hash) }
    case .batchUpdateBlobs: stored = try Self.storedBlobs(in: answer)
    case .getActionResult, .updateActionResult: action = try Self.action(request, answer)
    case .write: stored = try Self.uploadedBlob(request).map { [$0] } ?? []
    }
  }

  /// The digests in a repeated field, without the blob that has no bytes.
  private static func digests(_ number: UInt64, in message: [UInt8]) throws(DecodingFailure) -> [BazelDigest] {
    let bytes = message.span
    var cursor = MessageCursor(0..<bytes.count)
    var digests: [BazelDigest] = []
    while let field = try cursor.next(in: bytes) {
      guard field.number == number, case .bytes(let place) = field.value else { continue }
      if let digest = try digest(place, of: bytes) { digests.append(digest) }
    }
    return digests
  }

  /// Nil for the blob that has no bytes.
  private static func digest(_ place: Range<Int>, of bytes: Span<UInt8>) throws(DecodingFailure) -> BazelDigest? {
    var digest = BazelDigest()
    try digest.merge(place, of: bytes)
    try digest.check(at: place.lowerBound)
    return digest.isEmpty ? nil : digest
  }

  /// `BatchUpdateBlobsResponse`: each blob with its own status.
  private static func storedBlobs(in message: [UInt8]) throws(DecodingFailure) -> [BazelDigest] {
    let bytes = message.span
    var cursor = MessageCursor(0..<bytes.count)
    var blobs: [BazelDigest] = []
    while let field = try cursor.next(in: bytes) {
      guard field.number == 1, case .bytes(let place) = field.value else { continue }
      var answer = MessageCursor(place)
      var blob: BazelDigest?
      var isStored = true
      while let field = try answer.next(in: bytes) {
        switch (field.number, field.value) {
        case (1, .bytes(let place)): blob = try digest(place, of: bytes)
        case (2, .bytes(let place)):
          var status = MessageCursor(place)
          while let field = try status.next(in: bytes) {
            if field.number == 1, case .number(let code) = field.value { isStored = code == 0 }
          }
        default: break
        }
      }
      if isStored, let blob { blobs.append(blob) }
    }
    return blobs
  }

  /// The requests of both calls begin alike. Some servers answer an update with an empty message; then the result is that
  /// of the request.
  private static func action(_ request: [UInt8], _ answer: [UInt8]) throws(DecodingFailure) -> Action? {
    let bytes = request.span
    var cursor = MessageCursor(0..<bytes.count)
    var instance = Bytes()
    var name: BazelDigest?
    var result = answer
    while let field = try cursor.next(in: bytes) {
      guard case .bytes(let place) = field.value else { continue }
      switch field.number {
      case 1: instance = Bytes(request[place])
      case 2: name = try digest(place, of: bytes)
      case 3 where answer.isEmpty: result = Array(request[place])
      default: break
      }
    }
    return name.map { Action(instance: instance, digest: $0, result: result) }
  }

  // MARK: ByteStream

  /// The blob that a request of `write` brings. Throws `truncated` if its name has not arrived completely. Nil if the name
  /// is not that of a blob.
  private static func uploadedBlob(_ beginning: [UInt8]) throws(DecodingFailure) -> BazelDigest? {
    let bytes = beginning.span
    var cursor = MessageCursor(0..<bytes.count)
    // The name is the first field, and the blob's bytes the last.
    guard let field = try cursor.next(in: bytes), field.number == 1, case .bytes(let place) = field.value else {
      return nil
    }
    return BlobResource.uploaded(beginning[place])
  }
}

/// Names of blobs for ByteStream, such as `INSTANCE/uploads/UUID/blobs/HASH/SIZE`.
package enum BlobResource {
  /// The longest name whose blob is registered at its upload.
  package static let maxNameBytes = 2_048

  private static let kinds = ["blobs", "compressed-blobs"].map { Array($0.utf8) }
  private static let uploads = Array("uploads".utf8)

  /// The blob that an upload to this name stores. Its size is that of the uncompressed blob. The digest function, the
  /// compression and the metadata in the name are passed over.
  static func uploaded(_ name: some Sequence<UInt8>) -> BazelDigest? {
    let parts = Array(name).split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false)
    guard let start = parts.firstIndex(where: { $0.elementsEqual(uploads) }), start + 2 < parts.count,
      kinds.contains(where: { $0.elementsEqual(parts[start + 2]) })
    else { return nil }
    // Between the kind and the hash are at most a compression and a digest function.
    for place in (start + 3)...(start + 5) where place + 1 < parts.count && BazelDigest.isHash(parts[place]) {
      guard let size = Int64(String(decoding: parts[place + 1], as: UTF8.self)), size > 0 else { return nil }
      return BazelDigest(hash: Bytes(parts[place]), sizeBytes: size)
    }
    return nil
  }

  /// A `ReadRequest` for the whole blob.
  package static func readRequest(_ digest: BazelDigest, instance: Bytes) -> [UInt8] {
    let name = (instance.isEmpty ? [] : instance.array + [UInt8(ascii: "/")]) + "blobs/".utf8 + digest.hash.array
    return field(1, name + "/\(digest.sizeBytes)".utf8)
  }

  /// The bytes of the blob in a `ReadResponse`.
  package static func data(inAnswer message: [UInt8]) throws(DecodingFailure) -> ArraySlice<UInt8> {
    let bytes = message.span
    var cursor = MessageCursor(0..<bytes.count)
    var data: ArraySlice<UInt8> = []
    while let field = try cursor.next(in: bytes) {
      if field.number == 10, case .bytes(let place) = field.value { data = message[place] }
    }
    return data
  }

  private static func field(_ number: UInt8, _ value: [UInt8]) -> [UInt8] {
    var bytes = [number << 3 | 2]
    var count = value.count
    while count >= 0x80 {
      bytes.append(UInt8(truncatingIfNeeded: count) | 0x80)
      count >>= 7
    }
    return bytes + [UInt8(count)] + value
  }
}

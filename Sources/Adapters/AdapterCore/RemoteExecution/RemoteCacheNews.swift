import Primitives
import References
import SidecarCore

/// What a call has told about a cache.
package struct RemoteCacheNews: Hashable, Sendable {
  package struct Action: Hashable, Sendable {
    /// The instance of the server; empty for the only one.
    package var instance: Bytes
    /// Nil if the server does not keep the result, or if it is unknown under which name.
    package var digest: BazelDigest?
    package var function: DigestFunction
    /// The message `ActionResult`.
    package var result: [UInt8]
  }

  /// One state of a remote execution. `KnownExecutions` makes an action of it.
  package struct Execution: Hashable, Sendable {
    /// The name of the operation.
    var name: Bytes
    /// What the client has asked for, without a result. `WaitExecution` does not tell it.
    var request: Action?
    /// As the server tells it, which not all of them do.
    var function: DigestFunction
    /// Nil until it is done.
    var result: [UInt8]?
    /// Whether the result is from the cache, or of the kind that servers put there.
    var isCached = false
  }

  /// Blobs that the server has, and on which the client now relies.
  package var present: [BazelDigest] = []
  package var stored: [BazelDigest] = []
  package var action: Action?
  package var execution: Execution?

  package init(present: [BazelDigest] = [], stored: [BazelDigest] = []) {
    self.present = present
    self.stored = stored
  }

  /// - Parameters:
  ///   - request: as much of it as `call.requestReading` says.
  ///   - answer: one message, as far as `call.answerReading` says; empty if it is not read.
  package init(_ call: RemoteCacheCall, request: [UInt8], answer: [UInt8]) throws(DecodingFailure) {
    self.init()
    let asked = try ProtobufFields(call.requestReading == .whole ? request : [])
    switch call {
    case .findMissingBlobs:
      let missing = Set(try ProtobufFields(answer).digests(2).map(\.hash))
      present = try asked.digests(2).filter { !missing.contains($0.hash) }
    case .batchUpdateBlobs: stored = try Self.blobs(inBatch: answer, statusField: 2)
    case .batchReadBlobs: present = try Self.blobs(inBatch: answer, statusField: 3)
    case .splitBlob: (present, stored) = (try asked.digests(2), try ProtobufFields(answer).digests(1))
    case .spliceBlob: (present, stored) = (try asked.digests(3), try asked.digests(2))
    case .getActionResult: action = try Self.action(asked, digestField: 2, functionField: 6, result: answer)
    case .updateActionResult:
      // Some servers answer with an empty message.
      let result = answer.isEmpty ? asked.contents(3) ?? [] : answer
      action = try Self.action(asked, digestField: 2, functionField: 5, result: result)
    case .execute:
      try add(operation: answer, request: try Self.action(asked, digestField: 6, functionField: 9, result: []))
    case .waitExecution: try add(operation: answer, request: nil)
    case .read: present = asked.contents(1).flatMap(BlobResource.downloaded).map { [$0] } ?? []
    case .write: stored = try Self.uploadedBlob(request).map { [$0] } ?? []
    }
  }

  /// The answer to a batch has a status for each blob. Returns the blobs without an error.
  private static func blobs(inBatch answer: [UInt8], statusField: UInt64) throws(DecodingFailure) -> [BazelDigest] {
    var blobs: [BazelDigest] = []
    for blob in try ProtobufFields(answer).messages(1) {
      if try blob.message(statusField).number(1) == 0 { blobs += try blob.digests(1) }
    }
    return blobs
  }

  private static func action(
    _ request: ProtobufFields, digestField: UInt64, functionField: UInt64, result: [UInt8]
  ) throws(DecodingFailure) -> Action? {
    try request.digests(digestField).last.map { digest in
      Action(
        instance: Bytes(request.contents(1) ?? []), digest: digest,
        function: DigestFunction(request.number(functionField)), result: result)
    }
  }

  /// An `Operation` has an `ExecuteOperationMetadata` and, at its end, an `ExecuteResponse`. Both are wrapped in `Any`.
  private mutating func add(operation message: [UInt8], request: Action?) throws(DecodingFailure) {
    let operation = try ProtobufFields(message)
    let function = DigestFunction(try operation.message(2).message(2).number(6))
    let response = try operation.message(5).message(2)
    var state = Execution(
      name: Bytes(operation.contents(1) ?? []), request: request, function: function, result: response.contents(1))
    let (status, exitCode) = (try response.message(3).number(1), try response.message(1).number(4))
    state.isCached = response.number(2) != 0 || status == 0 && exitCode == 0
    for log in try response.messages(4) { present += try log.message(2).digests(1) }
    execution = state
  }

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

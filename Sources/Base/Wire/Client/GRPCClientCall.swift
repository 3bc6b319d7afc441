import CNghttp2
import NIOCore
import TextFormats

/// Receives the answers of one call, on the connection's event loop.
package protocol GRPCCallReceiver: AnyObject {
  /// One whole message.
  func received(_ message: ByteBuffer)
  /// Called once, after the last message.
  func ended(_ end: GRPCCallEnd)
}

/// The status with which a call ended, and how far the call got.
package struct GRPCCallEnd: Hashable, Sendable {
  package enum Reach: Hashable, Sendable {
    /// The server has certainly not acted on the call: the request was not sent, or the server says that it has not
    /// processed it (REFUSED_STREAM, or a GOAWAY that names an earlier stream as the last).
    case untouched
    /// The request was sent, but no status arrived.
    case lost
    /// The server sent this status.
    case answered
    /// The answer is not valid gRPC or is too large. The rest of it was not read.
    case unusable
  }

  package var status: GRPCStatus
  package var reach: Reach

  package init(_ status: GRPCStatus, _ reach: Reach) {
    self.status = status
    self.reach = reach
  }
}

/// A call that this side makes. Lives on the connection's event loop. It may be kept after its end; everything sent
/// then is dropped.
package final class GRPCClientCall: GRPCClientStream {
  private var receiver: (any GRPCCallReceiver)?
  private var input = GRPCDeframer()
  private var answer = AnswerHeaders()
  /// The headers have been handed to the socket, so the server may have seen the request.
  private var wasSent = false
  private var failure: GRPCCallEnd?

  init(_ connection: GRPCClientConnection, _ receiver: any GRPCCallReceiver) {
    self.receiver = receiver
    super.init(connection)
  }

  package func send(_ message: ByteBuffer) { enqueueMessage(message) }

  /// Ends the request: no message follows.
  package func finishSending() { endOutput() }

  /// Cancels the call. Its receiver is not called again.
  package func cancel() {
    receiver = nil
    connection?.reset(id, NGHTTP2_CANCEL)
  }

  // MARK: Stream events

  override func noteSent() { wasSent = true }

  override func header(_ name: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) { answer.add(name, value) }

  override func receive(_ bytes: ByteBuffer, limit: Int) {
    guard failure == nil, receiver != nil else { return }
    guard answer.isGRPC else { return fail(answer.wrongKind) }
    input.append(bytes)
    do throws(GRPCStatus) {
      while let message = try input.next(limit: limit, encoding: { answer.encoding }) {
        receiver?.received(message)
        guard failure == nil, receiver != nil else { return }
      }
    } catch {
      fail(error)
    }
  }

  /// Fails the call and resets the stream: the rest of the answer is not needed.
  private func fail(_ status: GRPCStatus) {
    failure = GRPCCallEnd(status, .unusable)
    connection?.reset(id, NGHTTP2_CANCEL)
  }

  /// Output that is still queued would not be read, so the stream is reset.
  override func remoteEnded() {
    if !isOutputDone { connection?.reset(id, NGHTTP2_NO_ERROR) }
  }

  override func closed(_ code: UInt32, _ reason: () -> String) {
    let receiver = receiver
    self.receiver = nil
    receiver?.ended(end(code, reason))
  }

  private func end(_ code: UInt32, _ reason: () -> String) -> GRPCCallEnd {
    if let failure { return failure }
    if let status = answer.grpcStatus {
      guard input.heldBytes == 0 || status.code != .ok else {
        return GRPCCallEnd(GRPCStatus(.internal, "the answer ends within a message"), .unusable)
      }
      return GRPCCallEnd(status, .answered)
    }
    let isUntouched = !wasSent || code == NGHTTP2_REFUSED_STREAM.rawValue
    if !isUntouched, answer.isComplete, !answer.isGRPC { return GRPCCallEnd(answer.wrongKind, .unusable) }
    return GRPCCallEnd(GRPCStatus(.unavailable, reason()), isUntouched ? .untouched : .lost)
  }
}

/// The headers and trailers of an answer that decide how its call ends.
private struct AnswerHeaders {
  private var httpStatus: [UInt8] = []
  private var contentType: [UInt8] = []
  private var statusNumber: [UInt8]?
  private var message: [UInt8] = []
  private(set) var encoding: String?

  mutating func add(_ name: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) {
    if sameText(name, ":status") {
      httpStatus = Array(value)
    } else if sameText(name, "content-type") {
      contentType = Array(value)
    } else if sameText(name, "grpc-status") {
      statusNumber = Array(value)
    } else if sameText(name, "grpc-message") {
      message = Array(value)
    } else if sameText(name, "grpc-encoding") {
      encoding = String(decoding: value, as: UTF8.self)
    }
  }

  /// True once the final headers have arrived; interim (1xx) answers do not count.
  var isComplete: Bool { !httpStatus.isEmpty && httpStatus.first != UInt8(ascii: "1") }

  var isGRPC: Bool {
    httpStatus.elementsEqual("200".utf8) && contentType.starts(with: "application/grpc".utf8)
  }

  var wrongKind: GRPCStatus {
    GRPCStatus(
      .unavailable,
      "no gRPC: HTTP status \(String(decoding: httpStatus, as: UTF8.self)), "
        + "content type \"\(String(decoding: contentType.prefix(100), as: UTF8.self))\"")
  }

  /// Nil if there is no status. Numbers that gRPC does not define become `unknown`.
  var grpcStatus: GRPCStatus? {
    guard let statusNumber else { return nil }
    let code = Int(String(decoding: statusNumber, as: UTF8.self)).flatMap { GRPCCode(rawValue: $0) }
    return GRPCStatus(code ?? .unknown, percentDecoded: message)
  }
}

extension GRPCStatus {
  /// Decodes a message from the `grpc-message` trailer. Invalid percent-encoding is kept as it is.
  package init(_ code: GRPCCode, percentDecoded text: [UInt8]) {
    let bytes = PercentEncoding.decoded(text[...], keepsBrokenEscapes: true) ?? text
    self.init(code, String(decoding: bytes, as: UTF8.self))
  }
}

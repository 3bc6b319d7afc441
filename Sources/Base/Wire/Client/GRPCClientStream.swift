import CNghttp2
import NIOCore

/// One HTTP/2 stream of a dialled connection; the base class of calls and of relayed streams. Lives on the connection's
/// event loop. Its user may keep it after the stream is closed; everything sent then is dropped.
package class GRPCClientStream {
  /// The stream's number; 0 until the connection has begun it.
  private(set) var id: Int32 = 0
  /// Nil once the stream is closed.
  private(set) var connection: GRPCClientConnection?

  private var output = OutgoingQueue()
  private var outputEnded = false
  private var isWaitingForOutput = false

  init(_ connection: GRPCClientConnection) { self.connection = connection }

  func began(_ id: Int32) { self.id = id }

  // Stream events, for subclasses to override.

  func header(_ name: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) {}
  /// A block of headers or trailers is complete.
  func headersEnded(endsStream: Bool) {}
  /// - Parameter limit: the largest message.
  func receive(_ bytes: ByteBuffer, limit: Int) {}
  /// The server has ended its side.
  func remoteEnded() {}
  /// The headers have been handed to the socket.
  func noteSent() {}
  /// The stream has left its connection. `reason` is the message if no status has arrived.
  func closed(_ code: UInt32, _ reason: () -> String) {}

  // MARK: Output

  /// Bytes that wait for the server's flow control.
  package var pendingBytes: Int { output.count }

  /// Whether everything was sent, the end included.
  var isOutputDone: Bool { outputEnded && output.isEmpty }

  func enqueue(_ bytes: ByteBuffer) {
    guard !outputEnded, connection != nil else { return }
    output.append(bytes)
    resume()
  }

  func enqueueMessage(_ message: ByteBuffer) {
    guard !outputEnded, connection != nil else { return }
    output.appendMessage(message)
    resume()
  }

  /// Ends the output: nothing more will be enqueued.
  func endOutput() {
    guard !outputEnded, connection != nil else { return }
    outputEnded = true
    resume()
  }

  private func resume() {
    guard let connection else { return }
    if isWaitingForOutput {
      isWaitingForOutput = false
      connection.resumeOutput(of: id)
    }
    connection.setNeedsFlush()
  }

  /// nghttp2 asks how many bytes its next DATA frame can hold; `takeOutput` then takes them.
  func offerOutput(limit: Int, flags: UnsafeMutablePointer<UInt32>) -> Int {
    guard !output.isEmpty || outputEnded else {
      isWaitingForOutput = true
      return Int(NGHTTP2_ERR_DEFERRED.rawValue)
    }
    let count = min(limit, output.count)
    if count > 0 { flags.pointee |= NGHTTP2_DATA_FLAG_NO_COPY.rawValue }
    if outputEnded, count == output.count { flags.pointee |= NGHTTP2_DATA_FLAG_EOF.rawValue }
    return count
  }

  func takeOutput(_ count: Int, into buffer: inout ByteBuffer) { output.move(count, to: &buffer) }

  // MARK: End

  /// Called when the stream is closed, or if it cannot begin. The output is kept until then: nghttp2 may have begun a
  /// DATA frame that did not fit into the socket, and asks for the rest of it.
  final func close(_ code: UInt32, reason: @autoclosure () -> String) {
    guard connection != nil else { return }
    connection = nil
    output.removeAll()
    closed(code, reason)
  }
}

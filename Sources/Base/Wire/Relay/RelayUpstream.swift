import CNghttp2
import NIOCore

/// The server's half of a relayed call.
final class RelayUpstream: GRPCClientStream {
  /// Nil when the call needs nothing more from the server.
  private var call: RelayedCall?
  private var block = HeaderBlock()
  private var isTooLarge = false
  private var hasEnded = false
  private var isAboveHighWater = false
  /// Received bytes for which the server's window has not been refilled.
  private var owedRoomBytes = 0

  init(_ connection: GRPCClientConnection, for call: RelayedCall) {
    self.call = call
    super.init(connection)
  }

  var isCancelled: Bool { call == nil }

  func cancel() {
    call = nil
    // A stream that still waits for its connection has no number.
    if id != 0, !hasEnded { connection?.reset(id, NGHTTP2_CANCEL) }
  }

  // MARK: Request

  /// Whether the client has to wait until the server has taken more.
  var isFull: Bool { isAboveHighWater }

  func pass(_ bytes: ByteBuffer) {
    enqueue(bytes)
    if pendingBytes > RelayLimits.highWaterBytes { isAboveHighWater = true }
  }

  override func takeOutput(_ count: Int, into buffer: inout ByteBuffer) {
    super.takeOutput(count, into: &buffer)
    guard isAboveHighWater, pendingBytes < RelayLimits.lowWaterBytes else { return }
    isAboveHighWater = false
    call?.upstreamDrained()
  }

  // MARK: Answer

  override func header(_ name: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) {
    guard block.bytes.count + name.count + value.count <= RelayLimits.maxHeaderBytes,
      name.count <= HeaderBlock.maxPartBytes, value.count <= HeaderBlock.maxPartBytes
    else { return isTooLarge = true }
    block.append(name, value)
  }

  override func headersEnded(endsStream: Bool) {
    let block = block
    self.block = HeaderBlock()
    guard !isTooLarge else {
      let call = call
      cancel()
      call?.fail(GRPCStatus(.resourceExhausted, "the server's metadata is too large"))
      return
    }
    // Interim answers (1xx) mean nothing in gRPC.
    if let status = block[":status"], status.first == "1" { return }
    call?.answer(block, endsStream: endsStream)
  }

  /// The server may send more when the client has taken what there is.
  override func receive(_ bytes: ByteBuffer, limit: Int) {
    owedRoomBytes += bytes.readableBytes
    if call?.pass(bytes) ?? true { giveRoom() }
  }

  func giveRoom() {
    guard owedRoomBytes > 0 else { return }
    connection?.giveRoom(owedRoomBytes, on: id)
    owedRoomBytes = 0
  }

  override func remoteEnded() {
    hasEnded = true
    let call = call
    self.call = nil
    // The rest of the request would not be read.
    if !isOutputDone { connection?.reset(id, NGHTTP2_NO_ERROR) }
    call?.upstreamEnded()
  }

  override func closed(_ code: UInt32, _ reason: () -> String) {
    let call = call
    self.call = nil
    call?.upstreamLost(code, reason())
  }
}

import CNghttp2
import NIOCore

/// Handles the events that nghttp2 reports from within the session.
extension GRPCClientConnection {
  func header(_ id: Int32, _ name: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) -> Int32 {
    calls[id]?.header(name, value)
    return 0
  }

  func frameReceived(_ frame: UnsafePointer<nghttp2_frame>) -> Int32 {
    guard !isClosed else { return GRPCClientCallbacks.failure }
    switch UInt32(frame.pointee.hd.type) {
    case NGHTTP2_SETTINGS.rawValue:
      if !isReady {
        isReady = true
        changed?(.ready)
      }
    case NGHTTP2_GOAWAY.rawValue:
      let goAway = frame.pointee.goaway
      let text = UnsafeRawBufferPointer(start: goAway.opaque_data, count: min(goAway.opaque_data_len, 200))
      let words = text.isEmpty ? "" : " (\(String(decoding: text, as: UTF8.self)))"
      noteDraining("GOAWAY, error code \(goAway.error_code)\(words)")
    case NGHTTP2_HEADERS.rawValue, NGHTTP2_DATA.rawValue:
      let endsStream = frame.pointee.hd.flags & UInt8(NGHTTP2_FLAG_END_STREAM.rawValue) != 0
      let isData = UInt32(frame.pointee.hd.type) == NGHTTP2_DATA.rawValue
      if !isData || endsStream, let call = calls[frame.pointee.hd.stream_id] {
        if !isData { call.headersEnded(endsStream: endsStream) }
        if endsStream { call.remoteEnded() }
      }
    default: break
    }
    return isClosed ? GRPCClientCallbacks.failure : 0
  }

  private func noteDraining(_ reason: String) {
    guard !isDraining else { return }
    isDraining = true
    changed?(.draining(reason))
  }

  func dataReceived(_ id: Int32, _ data: UnsafeRawBufferPointer) -> Int32 {
    guard !isClosed else { return GRPCClientCallbacks.failure }
    if let call = calls[id] { call.receive(sliceOfCurrentRead(data), limit: limits.maxMessageBytes) }
    if limits.givesRoomByStream { takeOff(data.count) }
    return isClosed ? GRPCClientCallbacks.failure : 0
  }

  /// nghttp2 passes the payload as a pointer into the read buffer, so it can be shared instead of copied.
  private func sliceOfCurrentRead(_ data: UnsafeRawBufferPointer) -> ByteBuffer {
    guard let currentRead, let currentReadStart, let start = data.baseAddress else { return ByteBuffer() }
    let offset = UnsafeRawPointer(start) - currentReadStart
    guard offset >= 0, offset + data.count <= currentRead.readableBytes else { return ByteBuffer(bytes: data) }
    return currentRead.getSlice(at: currentRead.readerIndex + offset, length: data.count) ?? ByteBuffer(bytes: data)
  }

  func frameSent(_ frame: UnsafePointer<nghttp2_frame>) -> Int32 {
    if frame.pointee.hd.type == UInt8(NGHTTP2_HEADERS.rawValue) { calls[frame.pointee.hd.stream_id]?.noteSent() }
    return 0
  }

  func sendData(_ call: GRPCClientStream, frameHeader: UnsafeRawBufferPointer, count: Int) -> Int32 {
    guard outgoing.readableBytes < limits.socketHighWaterBytes else { return NGHTTP2_ERR_WOULDBLOCK.rawValue }
    outgoing.writeBytes(frameHeader)
    call.takeOutput(count, into: &outgoing)
    return 0
  }

  func streamClosed(_ id: Int32, _ code: UInt32) -> Int32 {
    guard let call = calls.removeValue(forKey: id) else { return 0 }
    call.close(code, reason: "the stream was reset: \(String(cString: nghttp2_http2_strerror(code)))")
    if isDraining, calls.isEmpty { setNeedsFlush() }
    return 0
  }
}

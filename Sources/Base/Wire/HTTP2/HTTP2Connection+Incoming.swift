import CNghttp2
import NIOCore

/// Handles nghttp2's events: opens, feeds and closes the streams of requests.
extension HTTP2Connection {
  /// The longest payload of a frame that nghttp2 sends.
  private static let maxPayloadBytes = 16 * 1024

  // MARK: Callbacks of nghttp2

  func headersBegin(_ streamID: Int32, isRequest: Bool) -> Int32 {
    guard !isClosed else { return HTTP2Callbacks.failure }
    headerReader.begin(streamID, isRequest: isRequest)
    owed.blockBegan()
    return 0
  }

  func header(_ streamID: Int32, _ nameBuffer: OpaquePointer, _ valueBuffer: OpaquePointer) -> Int32 {
    headerReader.add(streamID, nameBuffer, valueBuffer)
    return 0
  }

  func frameReceived(_ frame: UnsafePointer<nghttp2_frame>) -> Int32 {
    guard !isClosed else { return HTTP2Callbacks.failure }
    let header = frame.pointee.hd
    switch UInt32(header.type) {
    case NGHTTP2_HEADERS.rawValue:
      owed.blockEnded()
      if frame.pointee.headers.cat == NGHTTP2_HCAT_REQUEST { openStream(header.stream_id) }
      fallthrough
    case NGHTTP2_DATA.rawValue:
      if header.flags & UInt8(NGHTTP2_FLAG_END_STREAM.rawValue) != 0 { bodyEnded(header.stream_id) }
    case NGHTTP2_SETTINGS.rawValue:
      owed.settingsCame()
      if header.flags & UInt8(NGHTTP2_FLAG_ACK.rawValue) == 0 { owesTableSize = true }
    case NGHTTP2_PING.rawValue:
      if header.flags & UInt8(NGHTTP2_FLAG_ACK.rawValue) == 0 {
        let data = withUnsafeBytes(of: frame.pointee.ping.opaque_data) { $0.loadUnaligned(as: UInt64.self) }
        guard pingReceived(data) else { return HTTP2Callbacks.failure }
      } else if isQuiescing {
        announceLastStream()
      }
    default: break
    }
    return isClosed ? HTTP2Callbacks.failure : 0
  }

  func dataReceived(_ streamID: Int32, _ data: UnsafeRawBufferPointer) -> Int32 {
    guard !isClosed else { return HTTP2Callbacks.failure }
    let stream = stream(streamID)
    if let stream, !stream.isRefused, let bytes = sliceOfCurrentRead(data) {
      if stream.counts(data.count) { stream.receive(bytes) } else { refuseBody(of: stream) }
    }
    guard !isClosed, let session else { return HTTP2Callbacks.failure }
    _ = nghttp2_session_consume_connection(session, data.count)
    if let stream {
      stream.owedRoomBytes += data.count
      makeRoom(on: stream)
    }
    return 0
  }

  /// Flow control: gives the client room for as many bytes as were consumed. The connection's window is refilled at
  /// once; a stream's window only when its waiting messages have been handled.
  func makeRoom(on stream: HTTP2Stream) {
    guard let session, !stream.isInputWaiting, stream.owedRoomBytes > 0 else { return }
    _ = nghttp2_session_consume_stream(session, stream.id, stream.owedRoomBytes)
    stream.owedRoomBytes = 0
  }

  private func bodyEnded(_ streamID: Int32) {
    guard let stream = stream(streamID), !stream.isRefused else { return }
    if stream.isBodyComplete { stream.remoteEnded() } else { refuseBody(of: stream) }
  }

  /// The length of the body differs from its `content-length` (RFC 9113, 8.1.1).
  private func refuseBody(of stream: HTTP2Stream) {
    stream.isRefused = true
    reset(stream, NGHTTP2_PROTOCOL_ERROR)
  }

  /// nghttp2 passes the payload as a pointer into the read buffer, so it can be shared instead of copied.
  private func sliceOfCurrentRead(_ data: UnsafeRawBufferPointer) -> ByteBuffer? {
    guard let currentRead, let currentReadStart, let start = data.baseAddress else { return nil }
    let offset = UnsafeRawPointer(start) - currentReadStart
    guard offset >= 0, offset + data.count <= currentRead.readableBytes else { return ByteBuffer(bytes: data) }
    return currentRead.getSlice(at: currentRead.readerIndex + offset, length: data.count)
  }

  func frameSent(_ frame: UnsafePointer<nghttp2_frame>) -> Int32 {
    let header = frame.pointee.hd
    guard header.type == UInt8(NGHTTP2_HEADERS.rawValue) || header.type == UInt8(NGHTTP2_DATA.rawValue) else {
      return 0
    }
    pingPolicy.sentStreamFrame()
    // A longer block had several frames. SETTINGS may have come after its beginning.
    if header.type == UInt8(NGHTTP2_HEADERS.rawValue), header.length <= Self.maxPayloadBytes { owesTableSize = false }
    if header.flags & UInt8(NGHTTP2_FLAG_END_STREAM.rawValue) != 0, let session,
      nghttp2_session_get_stream_remote_close(session, header.stream_id) == 0
    {
      // The answer is complete before the request is: tell the client to stop sending (RFC 9113, 8.1).
      _ = nghttp2_submit_rst_stream(session, 0, header.stream_id, UInt32(NGHTTP2_NO_ERROR.rawValue))
    }
    return 0
  }

  func sendData(_ stream: HTTP2Stream, frameHeader: UnsafeRawBufferPointer, count: Int) -> Int32 {
    guard hasRoomForData else { return NGHTTP2_ERR_WOULDBLOCK.rawValue }
    outgoing.writeDataFrame(of: stream, header: frameHeader, count: count)
    return 0
  }

  private var hasRoomForData: Bool { outgoing.readableBytes < limits.socketHighWaterBytes }

  /// Whether the data that a stream offers now can be followed by plain trailers: nghttp2 takes it at once, and owes the
  /// client nothing that has to come first.
  var canWritePlainTrailers: Bool { !owesTableSize && hasRoomForData }

  func streamClosed(_ streamID: Int32) -> Int32 {
    guard let stream = stream(streamID) else { return 0 }
    streams[stream.slot] = nil
    freeSlots.append(stream.slot)
    stream.close()
    return 0
  }

  // MARK: Streams

  private func stream(_ id: Int32) -> HTTP2Stream? {
    guard !isClosed, let session, let pointer = nghttp2_session_get_stream_user_data(session, id) else { return nil }
    return http2Stream(pointer)
  }

  private func openStream(_ id: Int32) {
    guard let session, headerReader.headers.streamID == id else { return }
    guard let headers = headerReader.end() else {
      _ = nghttp2_submit_rst_stream(session, 0, id, UInt32(NGHTTP2_PROTOCOL_ERROR.rawValue))
      return
    }
    let metadata = internedBlock()
    if headers.isGRPC, servesGRPC {
      let route = routeCache.route(headers.path, in: services.grpc!)
      let call = GRPCServerCall(id: id, connection: self, metadata: metadata, route: route)
      call.announcedBytes = headers.contentLength
      keep(call, session)
      call.start(headers)
    } else if headers.isGRPC, let relay {
      let call = RelayedCall(id: id, connection: self)
      call.announcedBytes = headers.contentLength
      keep(call, session)
      let route = route ?? RelayRoute(relay, on: eventLoop)
      self.route = route
      call.start(headers, metadata, over: route)
    } else {
      let exchange = HTTP2Exchange(id: id, connection: self, headers: headers)
      exchange.announcedBytes = headers.contentLength
      keep(exchange, session)
      exchange.start(headersTooLarge: headers.isTooLarge)
    }
  }

  private func keep(_ stream: HTTP2Stream, _ session: OpaquePointer) {
    if let slot = freeSlots.popLast() {
      stream.slot = slot
      streams[slot] = stream
    } else {
      stream.slot = streams.count
      streams.append(stream)
    }
    _ = nghttp2_session_set_stream_user_data(session, stream.id, Unmanaged.passUnretained(stream).toOpaque())
  }

  /// Clients repeat the same headers with every request, so equal blocks share their memory.
  private func internedBlock() -> HeaderBlock {
    if let block = headerReader.takeChangedBlock(), !(block == lastBlock) {
      lastBlock = block
      lastBlockRequiresLeader = lastBlock.has("hasleader", "true")
      knownVersionPlace = nil
    }
    return lastBlock
  }

  /// The index under which `observer` counts the call whose headers have just arrived.
  func clientVersionPlace(by observer: any GRPCObserver) -> Int {
    if let knownVersionPlace { return knownVersionPlace }
    let place = observer.place(ofClientVersion: lastBlock["client-api-version"])
    knownVersionPlace = place
    return place
  }

  /// Schedules `stream.expired()` for when the deadline has passed.
  func watchDeadline(of stream: HTTP2Stream, _ deadline: NIODeadline) {
    guard !isClosed else { return }
    stream.deadline = deadline
    deadlines.add(deadline, on: eventLoop) { self.expireStreams() }
  }

  private func expireStreams() {
    let now = eventLoop.now
    let open = streams
    var next: NIODeadline?
    for case let stream? in open {
      guard let deadline = stream.deadline else { continue }
      if deadline <= now {
        stream.deadline = nil
        stream.expired()
      } else {
        next = min(next ?? deadline, deadline)
      }
    }
    if let next, !isClosed { deadlines.add(next, on: eventLoop) { self.expireStreams() } }
  }
}

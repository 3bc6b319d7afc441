import CNghttp2
import NIOCore

/// One HTTP/2 server connection. It feeds received bytes to nghttp2 and writes nghttp2's output once at the end of each
/// event-loop turn. nghttp2 handles flow control, HPACK and the defences against floods.
///
/// nghttp2 calls back from within `mem_recv` and `mem_send`. The callbacks may submit frames, but must neither enter
/// the session again nor free it (`sessionDepth`).
final class HTTP2Connection: ChannelInboundHandler {
  typealias InboundIn = ByteBuffer
  typealias OutboundOut = ByteBuffer

  private static let keptBufferBytes = 16 * 1024

  let services: WireServices
  // Copies of the parts that every call needs: reading them from `services` would copy all of it.
  let servesGRPC: Bool
  /// Set if the calls go to another server.
  let relay: GRPCRelay?
  var route: RelayRoute?
  let observer: (any GRPCObserver)?
  let limits: WireLimits
  let peerCommonName: String?
  private(set) var source = RequestSource.unknown
  private(set) var eventLoop: any EventLoop

  private var context: ChannelHandlerContext?
  var session: OpaquePointer?
  /// Calls into nghttp2 that are on the stack.
  private var sessionDepth = 0
  var isClosed = false

  // Input
  private(set) var receivedBytes = 0
  private var isReading = false
  var currentRead: ByteBuffer?
  var currentReadStart: UnsafeRawPointer?
  private var currentReadTime: NIODeadline?
  var headerReader: HeaderReader
  var lastBlock = HeaderBlock()
  var lastBlockRequiresLeader = false
  /// The index under which the observer counts calls with `lastBlock`; nil until it has been asked.
  var knownVersionPlace: Int?
  var routeCache = GRPCRouteCache()
  /// Bytes of unfinished requests that the streams hold.
  var bufferedRequestBytes = 0

  // Output
  private(set) var isFlushNeeded = false
  private var isFlushScheduled = false
  private var isFlushing = false
  var outgoing = ByteBuffer()
  private var drainedStreams: [HTTP2Stream] = []
  private var receivedMessageBytes = 0
  private var sentMessageBytes = 0
  /// The client has sent SETTINGS. nghttp2 may have to begin its next header block with a new size of HPACK's table.
  var owesTableSize = false
  var making = HTTP2MakingBudget()

  // Streams
  var streams: [HTTP2Stream?] = []
  var freeSlots: [Int] = []
  var openStreamCount: Int { streams.count - freeSlots.count }
  var deadlines = StreamDeadlines()
  var owed = OwedInput()

  // Connection upkeep
  private var hasReadSinceProbe = false
  var pingPolicy = PingPolicy()
  var pong = WaitingPong()
  private var timer: Scheduled<Void>?
  var isQuiescing = false
  /// nghttp2 is done with the connection.
  private var isEnding = false

  init(eventLoop: any EventLoop, services: WireServices, peerCommonName: String?) {
    self.eventLoop = eventLoop
    self.services = services
    servesGRPC = services.grpc != nil
    relay = services.relay
    observer = services.observer
    limits = services.limits
    headerReader = HeaderReader(maxBytes: limits.maxHeaderBytes)
    self.peerCommonName = peerCommonName
  }

  deinit {
    if let session { nghttp2_session_del(session) }
  }

  // MARK: Channel events

  func handlerAdded(context: ChannelHandlerContext) {
    self.context = context
    source = RequestSource(of: context.channel)
    eventLoop = context.eventLoop
    startSession()
    waitForOwed()
    scheduleProbe()
    setNeedsFlush()
  }

  func handlerRemoved(context: ChannelHandlerContext) { tearDown() }

  func channelInactive(context: ChannelHandlerContext) {
    tearDown()
    context.fireChannelInactive()
  }

  func channelRead(context: ChannelHandlerContext, data: NIOAny) {
    guard !isClosed else { return }
    isReading = true
    hasReadSinceProbe = true
    let bytes = unwrapInboundIn(data)
    receivedBytes += bytes.readableBytes
    feed(bytes)
  }

  func channelReadComplete(context: ChannelHandlerContext) {
    isReading = false
    if owed.isOwed { waitForOwed() }
    reportTransferred()
    flushOutput()
  }

  func channelWritabilityChanged(context: ChannelHandlerContext) {
    if context.channel.isWritable { flushOutput() }
    context.fireChannelWritabilityChanged()
  }

  func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
    switch event {
    case is ChannelShouldQuiesceEvent: quiesce()
    case ChannelEvent.inputClosed: context.close(promise: nil)
    default: context.fireUserInboundEventTriggered(event)
    }
  }

  func errorCaught(context: ChannelHandlerContext, error: any Error) {
    // The transport is broken, so the peer cannot be told.
    context.close(promise: nil)
  }

  // MARK: Session

  private func startSession() {
    var pointer: OpaquePointer?
    let user = Unmanaged.passUnretained(self).toOpaque()
    precondition(
      nghttp2_session_server_new2(&pointer, HTTP2Callbacks.table, user, HTTP2Callbacks.options) == 0,
      "out of memory for an HTTP/2 session")
    let session = pointer!
    self.session = session
    let settings = [
      nghttp2_settings_entry(
        settings_id: Int32(NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS.rawValue), value: limits.maxConcurrentStreams),
      nghttp2_settings_entry(
        settings_id: Int32(NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE.rawValue), value: UInt32(limits.streamWindowBytes)),
      nghttp2_settings_entry(
        settings_id: Int32(NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE.rawValue), value: UInt32(limits.maxHeaderBytes)),
    ]
    let flags = UInt8(NGHTTP2_FLAG_NONE.rawValue)
    precondition(nghttp2_submit_settings(session, flags, settings, settings.count) == 0, "settings out of range")
    precondition(
      nghttp2_session_set_local_window_size(session, flags, 0, limits.connectionWindowBytes) == 0,
      "connection window out of range")
  }

  private func feed(_ bytes: ByteBuffer) {
    guard let session else { return }
    let result = bytes.withUnsafeReadableBytes { raw -> Int in
      currentRead = bytes
      currentReadStart = raw.baseAddress
      sessionDepth += 1
      defer {
        sessionDepth -= 1
        currentRead = nil
        currentReadStart = nil
        currentReadTime = nil
      }
      return nghttp2_session_mem_recv(session, raw.bindMemory(to: UInt8.self).baseAddress, raw.count)
    }
    if isClosed {
      releaseSession()
    } else if result < 0 {
      // Not HTTP/2, a flood, or out of memory. nghttp2's last frames (GOAWAY) are still sent.
      flushOutput()
      context?.close(promise: nil)
    }
  }

  /// The time at which the bytes that are being read have arrived. One look at the clock serves all calls in them.
  var arrival: NIODeadline {
    if let currentReadTime { return currentReadTime }
    let now = eventLoop.now
    if currentRead != nil { currentReadTime = now }
    return now
  }

  /// Ends every stream and frees the session: at once, or when the last call into it returns.
  private func tearDown() {
    guard !isClosed else { return }
    isClosed = true
    timer?.cancel()
    pong.cancel()
    owed.cancel()
    deadlines.cancel()
    let open = streams
    streams = []
    freeSlots = []
    drainedStreams = []
    making = HTTP2MakingBudget()
    for stream in open { stream?.close() }
    route?.end()
    route = nil
    reportTransferred()
    context = nil
    releaseSession()
  }

  private func releaseSession() {
    guard sessionDepth == 0, let session else { return }
    self.session = nil
    nghttp2_session_del(session)
  }

  // MARK: Output

  /// Asks for a flush at the end of this event-loop turn.
  func setNeedsFlush() {
    isFlushNeeded = true
    guard !isReading, !isFlushScheduled, !isClosed else { return }
    isFlushScheduled = true
    eventLoop.assumeIsolatedUnsafeUnchecked().execute {
      self.isFlushScheduled = false
      self.reportTransferred()
      self.flushOutput()
    }
  }

  /// Writes nghttp2's output until the socket is full.
  private func flushOutput() {
    guard let context, let session, sessionDepth == 0, !isClosed else { return }
    guard isFlushNeeded || nghttp2_session_want_write(session) != 0 else {
      if nghttp2_session_want_read(session) == 0 { closeWhenWritten(context) }
      return
    }
    isFlushNeeded = false
    // A write can trigger `channelWritabilityChanged`, which calls this function again.
    guard !isFlushing else { return }
    isFlushing = true
    defer { isFlushing = false }
    while context.channel.isWritable {
      guard collectOutput(session) else {
        context.close(promise: nil)
        return
      }
      guard !isClosed else { return }
      let count = outgoing.readableBytes
      guard count > 0 else { break }
      context.writeAndFlush(wrapOutboundOut(outgoing), promise: nil)
      guard !isClosed else { return }
      // The buffer is reused if the socket has taken everything; an idle connection keeps only a small one.
      outgoing.clear(minimumCapacity: Self.keptBufferBytes)
      // nghttp2 had no more for this write, and a write gives it nothing new.
      if count < limits.socketHighWaterBytes { break }
    }
    if outgoing.capacity > 4 * Self.keptBufferBytes { outgoing = ByteBuffer() }
    notifyDrained()
    if !isClosed, nghttp2_session_want_read(session) == 0, nghttp2_session_want_write(session) == 0 {
      closeWhenWritten(context)
    }
  }

  /// Closes the connection when the socket has taken all that was written, or after `stallTimeout`.
  private func closeWhenWritten(_ context: ChannelHandlerContext) {
    guard !isEnding else { return }
    isEnding = true
    timer?.cancel()
    timer = eventLoop.assumeIsolatedUnsafeUnchecked().scheduleTask(in: limits.stallTimeout) {
      self.context?.close(promise: nil)
    }
    let written = eventLoop.makePromise(of: Void.self)
    written.futureResult.assumeIsolatedUnsafeUnchecked().whenComplete { _ in self.context?.close(promise: nil) }
    context.writeAndFlush(wrapOutboundOut(ByteBuffer()), promise: written)
  }

  /// Fills `outgoing` up to the socket's high-water mark; false when the session is broken.
  private func collectOutput(_ session: OpaquePointer) -> Bool {
    sessionDepth += 1
    defer {
      sessionDepth -= 1
      if isClosed { releaseSession() }
    }
    guard takeOutput(of: session) else { return false }
    guard !isClosed, pong.leaves(with: outgoing.readableBytes, at: eventLoop.now) else { return true }
    return releasePong() && takeOutput(of: session)
  }

  private func takeOutput(of session: OpaquePointer) -> Bool {
    while outgoing.readableBytes < limits.socketHighWaterBytes {
      var bytes: UnsafePointer<UInt8>?
      let count = nghttp2_session_mem_send(session, &bytes)
      guard count >= 0 else { return false }
      guard count > 0 else { break }
      outgoing.writeBytes(UnsafeRawBufferPointer(start: bytes, count: count))
    }
    return true
  }

  /// Remembers a stream whose output has drained. It is notified after nghttp2 has returned.
  func noteDrained(_ stream: HTTP2Stream) { drainedStreams.append(stream) }

  private func notifyDrained() {
    guard !drainedStreams.isEmpty else { return }
    let drained = drainedStreams
    drainedStreams = []
    for stream in drained where stream.connection != nil { stream.drained() }
  }

  func noteMessage(receivedBytes: Int) { receivedMessageBytes += receivedBytes }
  func noteMessage(sentBytes: Int) { sentMessageBytes += sentBytes }

  private func reportTransferred() {
    guard receivedMessageBytes | sentMessageBytes != 0 else { return }
    observer?.transferred(receivedBytes: receivedMessageBytes, sentBytes: sentMessageBytes)
    receivedMessageBytes = 0
    sentMessageBytes = 0
  }

  // MARK: Upkeep

  /// Disconnects a client that does not complete what it has begun.
  func giveUp() {
    guard let session, !isClosed else { return }
    _ = nghttp2_session_terminate_session(session, NGHTTP2_ENHANCE_YOUR_CALM.rawValue)
    setNeedsFlush()
    eventLoop.assumeIsolatedUnsafeUnchecked().execute { self.context?.close(promise: nil) }
  }

  /// Disconnects a client that sends too many PINGs.
  func refusePings() {
    guard let session else { return }
    // grpc-go clients know this debug data and reduce their keepalive rate.
    let reason: StaticString = "too_many_pings"
    _ = nghttp2_submit_goaway(
      session, 0, nghttp2_session_get_last_proc_stream_id(session), NGHTTP2_ENHANCE_YOUR_CALM.rawValue,
      reason.utf8Start, reason.utf8CodeUnitCount)
    setNeedsFlush()
    eventLoop.assumeIsolatedUnsafeUnchecked().execute { self.context?.close(promise: nil) }
  }

  /// Sends a PING after `keepaliveInterval` without a byte from the peer, to check that it is alive.
  ///
  /// The timers hold the connection strongly and end in `tearDown`: once an object has had a weak reference, every
  /// retain and release of it is slower.
  private func scheduleProbe() {
    hasReadSinceProbe = false
    guard let interval = limits.keepaliveInterval else { return }
    timer = eventLoop.assumeIsolatedUnsafeUnchecked().scheduleTask(in: interval) { [self] in
      guard !isClosed, let session else { return }
      guard !hasReadSinceProbe else { return scheduleProbe() }
      _ = nghttp2_submit_ping(session, 0, nil)
      setNeedsFlush()
      timer = eventLoop.assumeIsolatedUnsafeUnchecked().scheduleTask(in: limits.keepaliveTimeout) { [self] in
        guard !isClosed else { return }
        if hasReadSinceProbe { scheduleProbe() } else { context?.close(promise: nil) }
      }
    }
  }

  /// Stops gracefully: announces that no further streams are accepted, waits one round trip for those on their way,
  /// then names the last one. The connection closes itself when its streams are done.
  private func quiesce() {
    guard !isQuiescing, let session else { return }
    isQuiescing = true
    for case let exchange as HTTP2Exchange in streams { exchange.refuseIfWaiting() }
    _ = nghttp2_submit_shutdown_notice(session)
    _ = nghttp2_submit_ping(session, 0, nil)
    setNeedsFlush()
  }

  func announceLastStream() {
    guard let session else { return }
    _ = nghttp2_submit_goaway(
      session, 0, nghttp2_session_get_last_proc_stream_id(session), NGHTTP2_NO_ERROR.rawValue, nil, 0)
    setNeedsFlush()
  }
}

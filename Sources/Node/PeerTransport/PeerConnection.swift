import NIOCore
import PeerProtocol
import Primitives
import Wire

/// The protocol of two members on one connection. Bound to its event loop.
protocol PeerConversation: AnyObject {
  /// The connection is established, and this conversation controls it.
  func began(_ connection: PeerConnection)
  /// A throw ends the connection.
  func received(_ frame: PeerFrame) throws(PeerConnectionEnd)
  /// All frames of this turn have been delivered.
  func receivedAll()
  /// The connection accepts writes again.
  func becameWritable()
  /// The connection has ended. Called once, after all other calls.
  func ended(_ end: PeerConnectionEnd)
}

extension PeerConversation {
  func receivedAll() {}
  func becameWritable() {}
}

/// The reason why a connection ended or could not be made. Each description is one line.
enum PeerConnectionEnd: Error, Hashable, CustomStringConvertible {
  case cannotConnect(String)
  case tls(String)
  case closedByPeer
  case failed(String)
  case refused(PeerRefusal)
  /// Hello or welcome did not arrive in time.
  case handshakeTimeout
  case silent
  /// The peer was heard on another connection, but not on this one.
  case stalled
  case damaged(PeerProtocolError)
  /// A frame that is not valid at this point.
  case misbehaved(String)
  /// A newer connection of the same kind has replaced this one.
  case replaced
  /// The connection is not needed any more.
  case released

  var description: String {
    switch self {
    case .cannotConnect(let reason): "cannot connect: \(reason)"
    case .tls(let reason): "TLS handshake failed: \(reason)"
    case .closedByPeer: "closed by the peer"
    case .failed(let reason): reason
    case .refused(let refusal): "refused: the member \(refusal)"
    case .handshakeTimeout: "no answer to the handshake"
    case .silent: "the peer has fallen silent"
    case .stalled: "the peer answers only on other connections"
    case .damaged(let error): "received \(error)"
    case .misbehaved(let what): "the peer sent \(what)"
    case .replaced: "replaced by a newer connection"
    case .released: "no longer needed"
    }
  }
}

/// Sends and receives frames on one connection, and checks with pings that the peer is alive. The conversation
/// interprets the frames. Bound to its channel's event loop.
final class PeerConnection: ChannelInboundHandler {
  typealias InboundIn = ByteBuffer

  /// The side that dialled sends pings, and the other answers them. Both close the connection if the peer is silent for
  /// too long.
  enum Side {
    case dialled
    case accepted
  }

  let eventLoop: any EventLoop
  /// Replaced after the handshake.
  var conversation: any PeerConversation
  /// Counts bytes once the peer is known.
  var counters: PeerCounters?
  private let side: Side
  private let timing: PeerTiming
  private var reader: FrameReader
  private var context: ChannelHandlerContext?
  private var lastRead = NIODeadline.now()
  /// When the peer was heard on another connection, and the silence that is allowed since. Set until it answers a later
  /// ping on this one.
  private var doubt: (since: NIODeadline, limit: TimeAmount)?
  /// Longest silence that is allowed; nil during the handshake.
  private var silence: TimeAmount?
  private var measuresRoundTrip = false
  private var timer: Scheduled<Void>?
  private var hasBegun = false
  private var hasEnded = false

  init(_ side: Side, timing: PeerTiming, on eventLoop: any EventLoop, conversation: any PeerConversation) {
    self.side = side
    self.timing = timing
    self.eventLoop = eventLoop
    self.conversation = conversation
    reader = FrameReader(maxPayloadBytes: 0)
  }

  /// Ends the handshake: allows larger frames, starts the pings, and closes the connection from now on if the peer is
  /// silent.
  func establish(for purpose: PeerPurpose) {
    reader.maxPayloadBytes = purpose == .bulk ? Limits.maxPeerFrameBytes : Limits.maxSmallPeerFrameBytes
    silence = timing.silence(purpose)
    measuresRoundTrip = purpose == .urgent
    timer?.cancel()
    if side == .dialled { ping() }
    scheduleCheck()
  }

  var isWritable: Bool { !hasEnded && context?.channel.isWritable == true }
  var remoteAddress: String { context?.channel.remoteAddress.map { "\($0)" } ?? "?" }

  /// Call `flush` afterwards.
  func write(_ frames: [EncodedFrame]) {
    guard let context, !hasEnded else { return }
    let byteCount = frames.reduce(0) { $0 + $1.byteCount }
    var buffer = context.channel.allocator.buffer(capacity: byteCount)
    for frame in frames { buffer.write(frame) }
    counters?.bytesSent.add(byteCount)
    context.write(NIOAny(buffer), promise: nil)
  }

  func flush() { if !hasEnded { context?.flush() } }

  /// Sends a frame that is known to fit: small ones and a snapshot's chunks.
  func send(_ frame: PeerFrame) {
    do throws(PeerProtocolError) {
      write([try frame.encoded()])
      flush()
    } catch {
      close(.failed("cannot send \(error)"))
    }
  }

  /// Closes the connection. The conversation is notified before this method returns.
  func close(_ end: PeerConnectionEnd) {
    guard !hasEnded else { return }
    finish(end)
    context?.close(promise: nil)
  }

  /// Sends a last frame and closes the connection after it has been written.
  func close(after frame: PeerFrame, _ end: PeerConnectionEnd) {
    guard let channel = context?.channel, !hasEnded else { return }
    send(frame)
    // Sending has failed, and the conversation has been notified of that.
    if hasEnded { return }
    // Notify the conversation before the channel closes. Otherwise the peer would seem to have closed it.
    finish(end)
    let written = eventLoop.makePromise(of: Void.self)
    channel.writeAndFlush(ByteBuffer(), promise: written)
    written.futureResult.whenComplete { _ in channel.close(promise: nil) }
    // Close the channel after a time limit, even if the peer reads nothing.
    let limit = eventLoop.scheduleTask(in: timing.handshakeTimeout) { channel.close(promise: nil) }
    channel.closeFuture.whenComplete { _ in limit.cancel() }
  }

  /// For an answer that comes in place of the welcome.
  func expectLargeFrame() { reader.maxPayloadBytes = Limits.maxPeerFrameBytes }

  private func finish(_ end: PeerConnectionEnd) {
    hasEnded = true
    timer?.cancel()
    conversation.ended(end)
  }

  // MARK: Keepalive

  /// Call it when the peer has sent something on another connection. Closes this one as soon as it has been silent for
  /// longer than `limit`: at once, or later if it only now falls silent. Its path was broken, and TCP then retransmits
  /// less and less often, so the connection would remain silent for as long again as the path was broken.
  func closeIfStalled(after limit: TimeAmount) {
    guard side == .dialled, silence != nil else { return }
    doubt = (.now(), limit)
    if isStalled { close(.stalled) }
  }

  private var isStalled: Bool { doubt.map { .now() - lastRead > $0.limit } ?? false }

  private func scheduleCheck() {
    timer = eventLoop.assumeIsolatedUnsafeUnchecked().scheduleTask(in: timing.pingInterval) { [weak self] in
      self?.check()
    }
  }

  private func check() {
    guard let silence, !hasEnded else { return }
    guard NIODeadline.now() - lastRead <= silence else { return close(.silent) }
    guard !isStalled else { return close(.stalled) }
    if side == .dialled { ping() }
    scheduleCheck()
  }

  private func ping() { send(.ping(NIODeadline.now().uptimeNanoseconds)) }

  /// Handles pings and pongs. Returns false for frames that the conversation has to handle.
  private func isSignOfLife(_ frame: PeerFrame) -> Bool {
    guard silence != nil else { return false }
    switch frame {
    case .ping(let token):
      send(.pong(token))
    case .pong(let token):
      if let doubt, token >= doubt.since.uptimeNanoseconds { self.doubt = nil }
      let now = NIODeadline.now().uptimeNanoseconds
      if measuresRoundTrip, token <= now, let counters {
        counters.roundTrips.withLock { $0.note(nanoseconds: now - token) }
      }
    default:
      return false
    }
    return true
  }

  // MARK: Channel events

  func handlerAdded(context: ChannelHandlerContext) {
    self.context = context
    if context.channel.isActive { begin() }
  }

  func handlerRemoved(context: ChannelHandlerContext) {
    if !hasEnded { finish(.closedByPeer) }
    self.context = nil
  }

  func channelActive(context: ChannelHandlerContext) { begin() }

  /// A handler that is added while its channel becomes active may be notified of that twice.
  private func begin() {
    guard !hasBegun else { return }
    hasBegun = true
    reader.maxPayloadBytes = side == .dialled ? Limits.maxSmallPeerFrameBytes : Limits.maxPeerHandshakeBytes
    timer = eventLoop.assumeIsolatedUnsafeUnchecked().scheduleTask(in: timing.handshakeTimeout) { [weak self] in
      // A timer that is cancelled in the turn in which it fires still runs.
      if let self, silence == nil { close(.handshakeTimeout) }
    }
    conversation.began(self)
  }

  func channelRead(context: ChannelHandlerContext, data: NIOAny) {
    guard !hasEnded else { return }
    lastRead = .now()
    let buffer = unwrapInboundIn(data)
    counters?.bytesReceived.add(buffer.readableBytes)
    buffer.withUnsafeReadableBytes { reader.append($0) }
    do throws(PeerConnectionEnd) {
      while !hasEnded, let frame = try nextFrame() {
        if !isSignOfLife(frame) { try conversation.received(frame) }
      }
    } catch {
      close(error)
    }
  }

  private func nextFrame() throws(PeerConnectionEnd) -> PeerFrame? {
    do throws(PeerProtocolError) {
      return try reader.next()
    } catch {
      throw .damaged(error)
    }
  }

  func channelReadComplete(context: ChannelHandlerContext) { if !hasEnded { conversation.receivedAll() } }

  func channelWritabilityChanged(context: ChannelHandlerContext) {
    if !hasEnded, context.channel.isWritable { conversation.becameWritable() }
  }

  func channelInactive(context: ChannelHandlerContext) {
    if !hasEnded { finish(.closedByPeer) }
  }

  func errorCaught(context: ChannelHandlerContext, error: any Error) { close(.failed(FailureText.of(error))) }

  func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
    if event is ChannelShouldQuiesceEvent { close(.released) }
    // Half-closed connections have no use here.
    if case .inputClosed? = event as? ChannelEvent { close(.closedByPeer) }
  }
}

extension ByteBuffer {
  fileprivate mutating func write(_ frame: EncodedFrame) {
    writeBytes(frame.head)
    for body in frame.bodies { writeBytes(body) }
    writeInteger(frame.checksum(), endianness: .little)
  }
}

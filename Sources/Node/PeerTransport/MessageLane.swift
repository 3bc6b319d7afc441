import Logging
import NIOCore
import PeerProtocol
import Primitives
import Synchronization

/// The context of a connection to a peer.
struct PeerSurroundings: Sendable {
  var dialer: PeerDialer
  var hello: PeerHello
  var counters: PeerCounters
  var logger: Logger
  /// Called when messages have been lost.
  var lost: @Sendable () -> Void
  /// Called when the peer says that this member has been removed.
  var expelled: @Sendable () -> Void
}

/// One of the two connections on which this member sends messages to a peer. It reconnects whenever the connection is
/// lost, and has a queue of limited size.
///
/// `send` may be called from any thread. The class is `@unchecked Sendable` because everything else happens on the
/// event loop.
final class MessageLane: PeerConversation, @unchecked Sendable {
  private enum Phase {
    case idle
    case waiting(Scheduled<Void>)
    case dialling(PeerURL)
    case connected(PeerConnection, PeerURL, since: NIODeadline)
    /// Closed permanently.
    case closed
  }

  /// Size of one write, and so of one buffer, unless a single frame is larger.
  private static let writeBytes = 256 * 1024

  private static let maxReported = 32

  private let eventLoop: any EventLoop
  private let surroundings: PeerSurroundings
  private let queue: Mutex<LaneQueue>
  private let isUp = Atomic<Bool>(false)

  // Used only on the event loop:
  private var phase = Phase.idle
  private var urls: [PeerURL] = []
  /// Attempts since the last connection that lasted.
  private var attempts = 0
  /// Failures that have been logged since then.
  private var reported: Set<PeerConnectionEnd> = []
  private var patience = StallPatience()

  init(_ surroundings: PeerSurroundings, maxMessages: Int, maxBytes: Int, on eventLoop: any EventLoop) {
    self.surroundings = surroundings
    self.eventLoop = eventLoop
    queue = Mutex(LaneQueue(maxMessages: maxMessages, maxBytes: maxBytes))
  }

  // MARK: From any thread

  var isConnected: Bool { isUp.load(ordering: .relaxed) }
  var backlogBytes: Int { queue.withLock { $0.byteCount } }

  func send(_ frame: EncodedFrame) {
    let admission = queue.withLock { $0.append(frame) }
    if !admission.isAccepted { surroundings.counters.messagesDropped.add(1) }
    if admission.wakes { eventLoop.execute { self.drain() } }
  }

  /// Starts to dial. A later call with other URLs switches to those.
  func use(_ urls: [PeerURL]) { eventLoop.execute { self.change(urls) } }

  /// Call it when the peer has sent something on another connection. The peer is reachable, so this dials at once, or
  /// replaces a stalled connection.
  func retryNow() {
    eventLoop.execute {
      self.endWait()
      guard case .connected(let connection, _, _) = self.phase else { return }
      connection.closeIfStalled(after: self.patience.limit(self.surroundings.dialer.timing.stallSilence, at: .now()))
    }
  }

  func close() { eventLoop.execute { self.shut() } }

  // MARK: Dialling

  private func change(_ urls: [PeerURL]) {
    guard self.urls != urls else { return }
    self.urls = urls
    switch phase {
    case .idle: dial()
    case .waiting:
      attempts = 0
      endWait()
    case .connected(let connection, let url, _) where !urls.contains(url): connection.close(.released)
    case .connected, .dialling, .closed: break
    }
  }

  /// Ends the wait and dials, unless that has already happened. A timer that is cancelled in the turn in which it fires
  /// still runs. It would make a second connection, and each of the two would replace the other at the peer, again and
  /// again.
  private func endWait() {
    guard case .waiting(let timer) = phase else { return }
    timer.cancel()
    dial()
  }

  private func dial() {
    guard !urls.isEmpty else {
      phase = .idle
      return
    }
    let url = urls[attempts % urls.count]
    phase = .dialling(url)
    // Messages that are sent from now on wait for the connection.
    queue.withLock { $0.open() }
    surroundings.dialer.dial(url, surroundings.hello, on: eventLoop, self)
  }

  func began(_ connection: PeerConnection) {
    guard case .dialling(let url) = phase, urls.contains(url) else { return connection.close(.released) }
    phase = .connected(connection, url, since: eventLoop.now)
    connection.counters = surroundings.counters
    isUp.store(true, ordering: .relaxed)
    surroundings.logger.info("connected to peer", metadata: ["url": "\(url)"])
    drain()
  }

  func received(_ frame: PeerFrame) throws(PeerConnectionEnd) {
    throw .misbehaved("a message on a connection on which it should only receive")
  }

  func ended(_ end: PeerConnectionEnd) {
    let wasConnected = isUp.exchange(false, ordering: .relaxed)
    let dropped = queue.withLock { $0.close() }
    surroundings.counters.messagesDropped.add(dropped)
    if wasConnected || dropped > 0 { surroundings.lost() }
    if case .closed = phase { return }
    if end == .stalled { patience.gaveUp(at: .now()) }
    // A connection that is lost soon after it was made counts as a failure: the next wait is longer, and the loss is
    // not logged again.
    if case .connected(_, _, let since) = phase, eventLoop.now - since >= surroundings.dialer.timing.maxBackoff {
      attempts = 0
      reported = []
    } else {
      attempts += 1
    }
    report(end, wasConnected)
    if case .refused(.removed) = end { surroundings.expelled() }
    // Dial the next URL. The wait grows with each round through all of them.
    let round = urls.isEmpty ? 0 : attempts / urls.count
    phase = .waiting(
      eventLoop.assumeIsolatedUnsafeUnchecked().scheduleTask(in: surroundings.dialer.timing.backoff(round)) {
        [weak self] in
        self?.endWait()
      })
  }

  /// Logs a failure as a warning only the first time.
  private func report(_ end: PeerConnectionEnd, _ wasConnected: Bool) {
    if !wasConnected { surroundings.counters.failures.add(1) }
    if reported.count > Self.maxReported { reported = [] }
    let isNews = reported.insert(end).inserted && end != .released
    let text: Logger.Message =
      wasConnected ? "lost a connection to another member" : "cannot connect to another member, and will try again"
    var reason: String = end.description
    if case .cannotConnect(let cause) = end { reason = "\(cause)" }
    surroundings.logger.log(level: isNews ? .warning : .debug, text, metadata: ["reason": "\(reason)"])
  }

  private func shut() {
    let old = phase
    phase = .closed
    switch old {
    case .waiting(let timer): timer.cancel()
    case .connected(let connection, _, _): connection.close(.released)
    case .idle, .dialling, .closed: break
    }
    let dropped = queue.withLock { $0.close() }
    surroundings.counters.messagesDropped.add(dropped)
  }

  // MARK: Sending

  func becameWritable() { drain() }

  /// Writes waiting frames until the connection takes no more, then flushes once.
  private func drain() {
    if queue.withLock({ $0.takeOverflow() }) { surroundings.lost() }
    guard case .connected(let connection, _, _) = phase else { return }
    var count = 0
    while connection.isWritable {
      let frames = queue.withLock { $0.take(upTo: Self.writeBytes) }
      guard !frames.isEmpty else { break }
      count += frames.count
      connection.write(frames)
    }
    guard count > 0 else { return }
    surroundings.counters.messagesSent.add(count)
    connection.flush()
  }
}

extension PeerTiming {
  /// - Parameter round: how often all URLs have failed, from 0.
  func backoff(_ round: Int) -> TimeAmount {
    let longest = Backoff.doubled(minBackoff.nanoseconds, times: round, upTo: maxBackoff.nanoseconds)
    return .nanoseconds(Int64.random(in: longest / 2...longest))
  }
}

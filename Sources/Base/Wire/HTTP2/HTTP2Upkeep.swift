import CNghttp2
import NIOCore

/// One timer for the deadlines of all streams of a connection. Calls are short and their deadlines long, so a timer for
/// each would nearly always be cancelled. When the earliest deadline passes, the connection checks all its streams.
struct StreamDeadlines {
  private var timer: Scheduled<Void>?
  private var earliest: NIODeadline?

  mutating func add(_ deadline: NIODeadline, on eventLoop: any EventLoop, _ strike: @escaping () -> Void) {
    if let earliest, earliest <= deadline, earliest > eventLoop.now { return }
    timer?.cancel()
    earliest = deadline
    timer = eventLoop.assumeIsolatedUnsafeUnchecked().scheduleTask(deadline: deadline, strike)
  }

  mutating func cancel() {
    timer?.cancel()
    timer = nil
  }
}

/// The input that a client must complete: its SETTINGS at the beginning, and each header block that it has begun. Both
/// have a time limit, so that a client cannot occupy a connection by sending a byte now and then. Bodies have a limit
/// of their own.
struct OwedInput {
  enum Standing {
    case nothing
    case waiting(until: NIODeadline)
    case overdue
  }

  private var hasSettings = false
  private var isInBlock = false
  /// When the missing input was first noticed; nil if none is missing.
  private var since: NIODeadline?
  private var timer: Scheduled<Void>?

  var isOwed: Bool { !hasSettings || isInBlock }

  mutating func settingsCame() {
    if !hasSettings { since = nil }
    hasSettings = true
  }

  mutating func blockBegan() { isInBlock = true }

  mutating func blockEnded() {
    isInBlock = false
    since = nil
  }

  mutating func cancel() {
    timer?.cancel()
    timer = nil
  }

  mutating func wait(until deadline: NIODeadline, on eventLoop: any EventLoop, _ strike: @escaping () -> Void) {
    if since == nil { since = eventLoop.now }
    guard timer == nil else { return }
    timer = eventLoop.assumeIsolatedUnsafeUnchecked().scheduleTask(deadline: deadline, strike)
  }

  mutating func struck(at now: NIODeadline, limit: TimeAmount) -> Standing {
    timer = nil
    guard isOwed, let since else { return .nothing }
    return now - since >= limit ? .overdue : .waiting(until: since + limit)
  }
}

extension HTTP2Connection {
  /// Call this at the end of a turn if input is still missing. The timer is kept when the input arrives, and set again
  /// if it fires too early: input is usually complete within microseconds, and timers are expensive.
  func waitForOwed() {
    guard !isClosed else { return }
    owed.wait(until: eventLoop.now + limits.headerTimeout, on: eventLoop) { self.checkOwed() }
  }

  private func checkOwed() {
    switch owed.struck(at: eventLoop.now, limit: limits.headerTimeout) {
    case .nothing: break
    case .waiting(let deadline): owed.wait(until: deadline, on: eventLoop) { self.checkOwed() }
    case .overdue: giveUp()
    }
  }
}

/// How often a client may PING (grpc-go's keepalive enforcement). The third PING that comes too early ends the
/// connection. PINGs after frames from the server measure bandwidth and are not counted.
struct PingPolicy {
  enum Verdict {
    /// The client measures the bandwidth.
    case measures
    /// The client asks whether the server is alive.
    case asks
    case tooMany
  }

  static let strikesAllowed = 2
  /// The shortest interval while no call is open.
  static let minimumWhenIdle = TimeAmount.hours(2)

  private var strikes = 0
  private var last: NIODeadline?
  private var hasSentStreamFrame = false

  mutating func sentStreamFrame() { hasSentStreamFrame = true }

  mutating func received(at now: NIODeadline, hasOpenStreams: Bool, minimum: TimeAmount) -> Verdict {
    defer { last = now }
    guard !hasSentStreamFrame else {
      hasSentStreamFrame = false
      strikes = 0
      return .measures
    }
    guard minimum > .nanoseconds(0) else { return .asks }
    if let last, now - last < (hasOpenStreams ? minimum : Self.minimumWhenIdle) { strikes += 1 }
    return strikes > Self.strikesAllowed ? .tooMany : .asks
  }
}

/// The answer to a PING that measures the bandwidth. gRPC's clients send such a PING after nearly every response, but
/// only when the last one is answered. Answered at once, each of them would cost as much as a call: packets in both
/// directions, and then the next PING.
struct WaitingPong {
  /// From this age on the answer leaves with the next write.
  private static let rest = TimeAmount.milliseconds(60)
  /// At this age it leaves alone.
  private static let patience = TimeAmount.milliseconds(120)
  /// A write of this size takes the answer along at any age: the client then widens its windows without delay.
  private static let measuredBytes = 4 * 1024

  private var ping: (data: UInt64, since: NIODeadline)?
  private var timer: Scheduled<Void>?

  mutating func hold(_ data: UInt64, since now: NIODeadline) { ping = (data, now) }

  /// Returns the data of the PING, which its answer repeats.
  mutating func take() -> UInt64? {
    defer { ping = nil }
    return ping?.data
  }

  /// Whether a write takes the answer along.
  func leaves(with bytes: Int, at now: @autoclosure () -> NIODeadline) -> Bool {
    guard let ping else { return false }
    return bytes >= Self.measuredBytes || now() - ping.since >= Self.rest
  }

  func isLate(at now: NIODeadline) -> Bool {
    guard let ping else { return false }
    return now - ping.since >= Self.patience
  }

  /// Calls `strike` when the answer is late. If it is late already, the socket is full, and there is a next time. The timer
  /// is kept when the answer has left, because another PING will soon come.
  mutating func watch(on eventLoop: any EventLoop, _ strike: @escaping () -> Void) {
    guard timer == nil, let ping else { return }
    let age = eventLoop.now - ping.since
    let pause = age < Self.patience ? Self.patience - age : Self.patience
    timer = eventLoop.assumeIsolatedUnsafeUnchecked().scheduleTask(in: pause, strike)
  }

  mutating func cancel() {
    timer?.cancel()
    timer = nil
  }
}

extension HTTP2Connection {
  /// False if the connection has to end, because too many answers wait for the socket.
  func pingReceived(_ data: UInt64) -> Bool {
    let verdict = pingPolicy.received(
      at: arrival, hasOpenStreams: openStreamCount > 0, minimum: limits.keepaliveMinimum)
    // PINGs are answered in their order.
    guard releasePong() else { return false }
    switch verdict {
    case .measures:
      pong.hold(data, since: arrival)
      watchPong()
      return true
    case .asks: return submitPong(data)
    case .tooMany:
      refusePings()
      return true
    }
  }

  /// Passes the waiting answer, if there is one, to nghttp2. False as for `pingReceived`.
  func releasePong() -> Bool { pong.take().map(submitPong) ?? true }

  private func submitPong(_ data: UInt64) -> Bool {
    guard let session else { return true }
    return withUnsafeBytes(of: data) { data in
      let flags = UInt8(NGHTTP2_FLAG_ACK.rawValue)
      return nghttp2_submit_ping(session, flags, data.bindMemory(to: UInt8.self).baseAddress) == 0
    }
  }

  private func watchPong() {
    pong.watch(on: eventLoop) {
      self.pong.cancel()
      if self.pong.isLate(at: self.eventLoop.now) { self.setNeedsFlush() }
      self.watchPong()
    }
  }
}

/// Remembers the routes of recent paths, so that a request neither creates a string for its path nor hashes it.
struct GRPCRouteCache {
  private var entries: [(path: [UInt8], name: String, route: GRPCRegistry.Route?)?] = Array(repeating: nil, count: 8)

  /// The path as text and its route; the route is nil if the path is not registered.
  mutating func route(
    _ path: [UInt8], in registry: @autoclosure () -> GRPCRegistry
  ) -> (name: String, route: GRPCRegistry.Route?) {
    let index = (path.count &+ Int(path.last ?? 0)) & 7
    if let entry = entries[index],
      entry.path.withUnsafeBytes({ known in path.withUnsafeBytes { sameBytes(known, $0) } })
    {
      return (entry.name, entry.route)
    }
    let name = String(decoding: path, as: UTF8.self)
    let route = registry().route(name)
    if route != nil { entries[index] = (path, name, route) }
    return (name, route)
  }
}

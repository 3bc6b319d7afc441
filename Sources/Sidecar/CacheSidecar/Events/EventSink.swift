import DeliveryCore
import NIOCore
import Primitives
import Synchronization

/// Receives a subscriber's messages. It can be used from any thread, one call at a time.
package protocol EventSink: AnyObject, Sendable {
  /// Collects messages, which `flush` sends.
  func send(_ message: EventMessage)
  /// Ends one round of sends. Returns true if the sink is complete and the subscriber must be detached.
  func flush() -> Bool
  /// Sends the remaining messages and this one, and then closes.
  func close(with message: EventMessage?)
  /// Too many bytes are unsent, or the connection is closed. No more events are read for this sink until it is writable
  /// again.
  var isCongested: Bool { get }
}

/// The connection below an outlet. It must be used on its event loop.
package protocol EventTransport: AnyObject {
  func write(_ bytes: ByteBuffer)
  /// The number of written bytes that the peer has not yet taken.
  var pendingBytes: Int { get }
  func close()
}

/// Streams on a connection until it ends. It counts the bytes that the peer has taken, reports congestion, closes the
/// connection if the peer takes nothing for too long, and keeps it alive with heartbeats.
package final class StreamOutlet: EventSink {
  package struct Timing: Sendable {
    package var stallMilliseconds: Int64
    package var heartbeatMilliseconds: Int64

    package init(
      stallMilliseconds: Int64 = Limits.stalledSubscriberMilliseconds,
      heartbeatMilliseconds: Int64 = Limits.eventHeartbeatMilliseconds
    ) {
      self.stallMilliseconds = stallMilliseconds
      self.heartbeatMilliseconds = heartbeatMilliseconds
    }
  }

  /// The number of unsent bytes above which a connection is congested, and the number below which it is writable again.
  static let highWaterBytes = 256 * 1024
  static let lowWaterBytes = 64 * 1024
  private static let checkInterval = TimeAmount.milliseconds(250)

  /// Counts the bytes given to this outlet and the bytes taken by the peer. The difference waits here, in the event
  /// loop's queue or in the channel.
  private struct Counters {
    var collected: [UInt8] = []
    var given = 0
    var taken = 0
    var isCongested = false
    var isClosed = false
  }

  /// The state that belongs to the event loop.
  private final class Core {
    let transport: any EventTransport
    var written = 0
    var progressAt = NIODeadline.now()
    var heartbeats: RepeatedTask?
    /// A check is scheduled only while the peer has bytes to take.
    var isCheckScheduled = false

    init(_ transport: any EventTransport) { self.transport = transport }
  }

  private let eventLoop: any EventLoop
  private let counters = Mutex(Counters())
  private let core: NIOLoopBound<Core>
  private let timing: Timing
  private let onWritable: @Sendable () -> Void

  /// Must be called on the event loop.
  package init(
    _ transport: any EventTransport, on eventLoop: any EventLoop, timing: Timing,
    onWritable: @escaping @Sendable () -> Void, onHeartbeat: @escaping @Sendable () -> Void
  ) {
    self.eventLoop = eventLoop
    self.timing = timing
    self.onWritable = onWritable
    core = NIOLoopBound(Core(transport), eventLoop: eventLoop)
    let interval = TimeAmount.milliseconds(timing.heartbeatMilliseconds)
    core.value.heartbeats = eventLoop.scheduleRepeatedTask(initialDelay: interval, delay: interval) {
      [weak self] task in
      guard let self else { return task.cancel() }
      if core.value.transport.pendingBytes == 0 { onHeartbeat() }
    }
  }

  package var isCongested: Bool {
    counters.withLock { counters in
      counters.isCongested = counters.isCongested || counters.given - counters.taken > Self.highWaterBytes
      return counters.isCongested || counters.isClosed
    }
  }

  /// Whether the connection is closed.
  package var isClosed: Bool { counters.withLock { $0.isClosed } }

  package func send(_ message: EventMessage) { send(message.bytes) }

  package func close(with message: EventMessage?) { close(after: message?.bytes ?? []) }

  package func send(_ bytes: [UInt8]) {
    counters.withLock { counters in
      guard !counters.isClosed else { return }
      counters.collected.append(contentsOf: bytes)
      counters.given += bytes.count
    }
  }

  @discardableResult
  package func flush() -> Bool {
    let bytes = takeCollected()
    if !bytes.isEmpty { eventLoop.execute { self.write(bytes) } }
    return false
  }

  package func close(after bytes: [UInt8]) {
    send(bytes)
    let rest = takeCollected()
    eventLoop.execute {
      if !rest.isEmpty { self.write(rest) }
      self.core.value.transport.close()
    }
  }

  /// Called on the event loop when the connection has closed.
  package func transportClosed() {
    core.value.heartbeats?.cancel()
    core.value.heartbeats = nil
    counters.withLock { $0.isClosed = true }
  }

  private func takeCollected() -> [UInt8] {
    counters.withLock { counters in
      let bytes = counters.collected
      counters.collected = []
      return bytes
    }
  }

  private func write(_ bytes: [UInt8]) {
    let core = core.value
    // Time in which there was nothing to take is not a stall.
    if core.transport.pendingBytes == 0 { core.progressAt = .now() }
    core.written += bytes.count
    core.transport.write(ByteBuffer(bytes: bytes))
    measure()
    scheduleCheck()
  }

  /// Updates the number of bytes that the peer has taken. Called on the event loop whenever it may have changed.
  package func measure() {
    let taken = core.value.written - core.value.transport.pendingBytes
    let becameWritable = counters.withLock { counters in
      if taken != counters.taken { core.value.progressAt = .now() }
      counters.taken = taken
      guard counters.isCongested, !counters.isClosed, counters.given - taken <= Self.lowWaterBytes else { return false }
      counters.isCongested = false
      return true
    }
    if becameWritable { onWritable() }
  }

  private func scheduleCheck() {
    let core = core.value
    guard !core.isCheckScheduled, core.transport.pendingBytes > 0, !isClosed else { return }
    core.isCheckScheduled = true
    eventLoop.scheduleTask(in: Self.checkInterval) { [weak self] in self?.check() }
  }

  private func check() {
    let core = core.value
    core.isCheckScheduled = false
    guard !isClosed else { return }
    measure()
    if core.transport.pendingBytes > 0, .now() - core.progressAt >= .milliseconds(timing.stallMilliseconds) {
      core.transport.close()
    }
    scheduleCheck()
  }
}

/// The single answer of a long poll. It is complete with the first round of events, or when the time is over.
package final class PollSink: EventSink {
  package enum Outcome: Sendable {
    case events([UInt8])
    case nothing
    /// Closed by the subscriber's service, with its last message.
    case closed([UInt8])
    case noLeader
  }

  private struct State {
    var collected: [UInt8] = []
    var finish: (@Sendable (Outcome) -> Void)?
  }

  private let state: Mutex<State>

  /// `finish` is called once.
  package init(finish: @escaping @Sendable (Outcome) -> Void) { state = Mutex(State(finish: finish)) }

  package var isCongested: Bool { false }

  package func send(_ message: EventMessage) { state.withLock { message.encodeLines(into: &$0.collected) } }

  package func flush() -> Bool {
    let bytes = state.withLock { $0.collected }
    guard !bytes.isEmpty else { return false }
    complete(.events(bytes))
    return true
  }

  package func close(with message: EventMessage?) { complete(.closed(message?.bytes ?? [])) }

  package func complete(_ outcome: Outcome) {
    let finish = state.withLock { state in
      defer { state.finish = nil }
      return state.finish
    }
    finish?(outcome)
  }
}

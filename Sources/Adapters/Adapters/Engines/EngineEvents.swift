import AdapterCore
import EngineAPI
import HostSupport
import NIOPosix
import Primitives
import Synchronization

/// Reads an engine's events on a thread of its own, because Docker drops those that a reader does not take at once.
final class EngineEvents: Sendable {
  private struct Inbox {
    var events: [EngineEvent] = []
    var failure: EngineFailure?
  }

  private static let maxWaitingEvents = 1_000_000
  private static let maxLineBytes = 1 << 20

  private let exchange: EngineExchange
  private let inbox = Mutex(Inbox())
  private let thread = NIOThreadPool(numberOfThreads: 1)

  /// Begins with the events that the engine remembers since this wall time. Call `end` afterwards.
  init(_ client: EngineClient, sinceMilliseconds: Int64, waking wakeup: Wakeup) throws(EngineFailure) {
    let (exchange, beginning) = try client.stream("/events?since=\(max(1, sinceMilliseconds / 1_000))")
    self.exchange = exchange
    thread.start()
    thread.submit { [self] _ in
      do throws(EngineFailure) { try read(after: beginning, waking: wakeup) } catch {
        inbox.withLock { $0.failure = error }
      }
      wakeup.signal()
    }
  }

  private func read(after beginning: [UInt8], waking wakeup: Wakeup) throws(EngineFailure) {
    var bytes = beginning
    while true {
      if let end = bytes.lastIndex(of: UInt8(ascii: "\n")) {
        let events = try Self.events(in: bytes[..<end])
        bytes.removeSubrange(...end)
        let count = inbox.withLock { inbox in
          inbox.events += events
          return inbox.events.count
        }
        guard count <= Self.maxWaitingEvents else { throw .nonsense("its events come faster than they can be read") }
        if events.contains(where: { $0.subject != .other }) { wakeup.signal() }
      }
      guard bytes.count <= Self.maxLineBytes else {
        throw .nonsense("an event has more than \(Self.maxLineBytes) bytes")
      }
      guard let more = try exchange.read() else { throw .ended }
      bytes += more
    }
  }

  static func events(in lines: ArraySlice<UInt8>) throws(EngineFailure) -> [EngineEvent] {
    try lines.split(separator: UInt8(ascii: "\n")).map(event)
  }

  private static func event(_ line: ArraySlice<UInt8>) throws(EngineFailure) -> EngineEvent {
    guard let event = EngineEvent(try EngineClient.json(line)) else {
      throw .nonsense("an event lacks its type or time")
    }
    return event
  }

  /// What the next `take` would return.
  var waiting: [EngineEvent] { inbox.withLock { $0.events } }

  /// The events since the last call. After the last one, it throws why no more come.
  func take() throws(EngineFailure) -> [EngineEvent] {
    let taken = inbox.withLock { inbox in
      defer { inbox.events = [] }
      return inbox
    }
    if taken.events.isEmpty, let failure = taken.failure { throw failure }
    return taken.events
  }

  func end() {
    exchange.interrupt()
    do { try thread.syncShutdownGracefully() } catch { preconditionFailure("the reader of events was ended twice") }
  }
}

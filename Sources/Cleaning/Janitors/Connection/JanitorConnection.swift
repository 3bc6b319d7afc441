import DeliveryCore
import Glibc
import HostSupport
import Primitives
import SidecarCore
import TextFormats
import Wire

/// Keeps a janitor connected to the event socket: it subscribes, passes on events and answers, and reconnects with a
/// back-off. It also empties the trash and prints what was freed. It blocks its thread.
struct JanitorConnection {
  private static let batch = 100
  private static let summaryMilliseconds: Int64 = 60_000
  private static let backoff = Backoff(firstMilliseconds: 500, longestMilliseconds: 5_000)
  /// A connection counts as dead when no byte has arrived for this long, which is three heartbeats.
  private static let silenceMilliseconds = 3 * Limits.eventHeartbeatMilliseconds
  private static let pollMilliseconds: Int64 = 200

  private let options: JanitorProgram
  private let name: String
  private var janitor: any EvictionWorker
  private let control: JanitorProgram.Control
  private var summaryAt = monotonicMilliseconds()
  private var lastSummary = ""

  private enum End {
    case stopped
    /// The reason, and whether the subscription had been accepted.
    case lost(String, wasSubscribed: Bool)
  }

  init(_ options: JanitorProgram, name: String, janitor: any EvictionWorker, _ control: JanitorProgram.Control) {
    (self.options, self.name, self.janitor, self.control) = (options, name, janitor, control)
  }

  /// Runs until it is stopped, or until another janitor takes the name.
  /// A dry run ends when no more events arrive. Prints the summary at the end.
  mutating func run() throws(JanitorError) -> Janitor.Totals {
    guard options.eventSocketPath.utf8.count < MemoryLayout.size(ofValue: sockaddr_un().sun_path) else {
      throw .socket(options.eventSocketPath, "the path of a Unix socket has at most 107 bytes")
    }
    defer {
      control.report(janitor.summary)
      if options.isDryRun, janitor.totals.found == 0, janitor.totals.absent > 0 { control.report(janitor.misplacement) }
    }
    var backoff = Self.backoff
    while true {
      switch try serve() {
      case .stopped: return janitor.totals
      case .lost(let why, let wasSubscribed):
        if options.isDryRun { throw .socket(options.eventSocketPath, why) }
        if wasSubscribed { backoff.reset() }
        let longest = backoff.nextMilliseconds()
        let wait = Int64.random(in: longest / 2...longest)
        if wasSubscribed || !options.isOfAttachedSidecar {
          control.report(
            "no connection to the sidecar's event socket \(options.eventSocketPath) (--events): \(why); again in "
              + DurationText.text(milliseconds: wait))
        }
        if rest(wait) { return janitor.totals }
      }
    }
  }

  /// Returns true if the janitor was stopped in the meantime.
  private mutating func rest(_ milliseconds: Int64) -> Bool {
    let end = monotonicMilliseconds() + milliseconds
    while monotonicMilliseconds() < end {
      if control.isStopped() { return true }
      keepHouse()
      poll(nil, 0, Int32(min(Self.pollMilliseconds, max(1, end - monotonicMilliseconds()))))
    }
    return control.isStopped()
  }

  private mutating func keepHouse() {
    janitor.keepHouse(now: wallMilliseconds())
    let now = monotonicMilliseconds()
    guard now - summaryAt >= Self.summaryMilliseconds else { return }
    summaryAt = now
    if janitor.summary != lastSummary { control.report(janitor.summary) }
    lastSummary = janitor.summary
  }

  /// Serves one connection from its beginning to its end.
  private mutating func serve() throws(JanitorError) -> End {
    let descriptor: Int32
    switch connect() {
    case .success(let connected): descriptor = connected
    case .failure(let failure):
      if failure.isPermissionDenied, options.isDryRun {
        throw .notPermitted("cannot connect to \(options.eventSocketPath): \(failure.reason)")
      }
      return .lost(failure.reason, wasSubscribed: false)
    }
    defer {
      if options.isDryRun { sayFarewell(descriptor) }
      janitor.disconnected()
      close(descriptor)
    }
    if let code = send(subscription, to: descriptor) { return .lost(describe(code), wasSubscribed: false) }
    var lines = LineBuffer()
    var wasSubscribed = false
    var heardAt = monotonicMilliseconds()
    while !control.isStopped() {
      keepHouse()
      if let code = send(janitor.tend(at: monotonicMilliseconds()), to: descriptor) {
        return .lost(describe(code), wasSubscribed: wasSubscribed)
      }
      switch receive(descriptor) {
      case .quiet:
        let quiet = monotonicMilliseconds() - heardAt
        if options.isDryRun, wasSubscribed, !janitor.isBusy, quiet >= options.dryRunQuietMilliseconds {
          return .stopped
        }
        if quiet >= Self.silenceMilliseconds { return .lost("no response", wasSubscribed: wasSubscribed) }
      case .closed(let why): return .lost(why, wasSubscribed: wasSubscribed)
      case .bytes(let bytes):
        guard let messages = parse(bytes, &lines) else {
          return .lost("an over-long line", wasSubscribed: wasSubscribed)
        }
        // Heartbeats keep the connection open, but do not prolong a dry run.
        if messages.contains(where: { !$0.isHeartbeat }) || !options.isDryRun {
          heardAt = monotonicMilliseconds()
        }
        for message in messages {
          if case .hello = message {
            wasSubscribed = true
            if !options.isDryRun { control.report("connected to \(options.eventSocketPath) as \(name)") }
            control.connected()
          }
          try checkForEnd(message)
          if !wasSubscribed, case .failure(_, let text, _) = message {
            return .lost("not subscribed: \(text)", wasSubscribed: false)
          }
        }
        if let code = send(janitor.take(messages, at: monotonicMilliseconds()), to: descriptor) {
          return .lost(describe(code), wasSubscribed: wasSubscribed)
        }
      }
    }
    return .stopped
  }

  /// Removes the name of a dry run, so that no evictions wait for it.
  private func sayFarewell(_ descriptor: Int32) {
    var writer = JSONWriter()
    writer.object { writer in
      writer.member("op", "unsub")
      writer.member("forget", true)
    }
    writer.endLine()
    guard send(writer.bytes, to: descriptor) == nil else { return }
    // Wait for the answer or the time-out: if the janitor closed at once, the sidecar might not read the request.
    let end = monotonicMilliseconds() + options.dryRunQuietMilliseconds
    var lines = LineBuffer()
    while monotonicMilliseconds() < end {
      guard case .bytes(let bytes) = receive(descriptor) else { continue }
      let messages = parse(bytes, &lines) ?? []
      if messages.contains(where: { if case .ok = $0 { true } else { false } }) { return }
    }
  }

  /// Throws errors that reconnecting cannot repair.
  private func checkForEnd(_ message: ReceivedMessage) throws(JanitorError) {
    guard case .failure(let code, let text, _) = message else { return }
    switch EventErrorCode(rawValue: code) {
    case .fenced: throw .subscription("another janitor runs as \(name): \(text)")
    case .nosub: throw .subscription(text)
    case .stale, .toolong, .badjson, .unknownOp, .unavailable, nil: return
    }
  }

  private var subscription: [UInt8] {
    var writer = JSONWriter()
    writer.object { writer in
      writer.member("op", "sub")
      writer.member("name", name)
      writer.member("cache", options.cache)
      // A dry run acknowledges nothing, so this limit is the number of events that it can show.
      writer.member(
        "inflight", options.isDryRun ? Subscription.inflightRange.upperBound : janitor.subscription.inflight)
      writer.member("batch", Self.batch)
      if let time = options.expireMilliseconds { writer.member("expire", DurationText.text(milliseconds: time)) }
    }
    writer.endLine()
    return writer.bytes
  }

  private func parse(_ bytes: [UInt8], _ lines: inout LineBuffer) -> [ReceivedMessage]? {
    guard let complete = lines.take(bytes) else { return nil }
    var messages: [ReceivedMessage] = []
    for line in complete {
      do throws(OpFailure) {
        if let message = try ReceivedMessage(parsingLine: line) { messages.append(message) }
      } catch {
        // The event is delivered again, possibly to a janitor that understands it.
        control.report("a line that is not understood: \(error.message)")
      }
    }
    return messages
  }

  // MARK: the socket

  private struct ConnectFailure: Error {
    var reason: String
    var isPermissionDenied = false
  }

  private func connect() -> Result<Int32, ConnectFailure> {
    do { return .success(try LocalSocket.connected(to: options.eventSocketPath).takeDescriptor()) } catch {
      let remedy = error.code == EACCES ? FileAccess.remedy(options.eventSocketPath, .write) : nil
      let reason = FailureText.reason(error.code) + (remedy.map { ": \($0)" } ?? "")
      return .failure(ConnectFailure(reason: reason, isPermissionDenied: error.code == EACCES))
    }
  }

  private enum Received {
    case bytes([UInt8])
    case quiet
    case closed(String)
  }

  private func receive(_ descriptor: Int32) -> Received {
    if !janitor.hasUrgentWork, let (wakeup, time) = janitor.sleep, time > Self.pollMilliseconds,
      !wakeup.wait(atMostMilliseconds: time, orFor: descriptor)
    {
      return .quiet
    }
    var waiting = pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0)
    let pause = janitor.isHurried ? FillRate.hurriedMilliseconds : Self.pollMilliseconds
    let ready = poll(&waiting, 1, janitor.hasUrgentWork ? 0 : Int32(pause))
    guard ready > 0 else { return ready == 0 || errno == EINTR ? .quiet : .closed(describe(errno)) }
    var buffer = [UInt8](repeating: 0, count: 64 * 1024)
    let count = recv(descriptor, &buffer, buffer.count, 0)
    if count > 0 { return .bytes(Array(buffer[..<count])) }
    if count == 0 { return .closed("closed by the server") }
    return errno == EINTR ? .quiet : .closed(describe(errno))
  }

  /// Returns the error number, or nil if everything was sent.
  private func send(_ bytes: [UInt8], to descriptor: Int32) -> Int32? {
    var sent = 0
    while sent < bytes.count {
      let count = bytes[sent...].withUnsafeBytes {
        systemSend(descriptor, $0.baseAddress!, $0.count, Int32(MSG_NOSIGNAL))
      }
      if count < 0, errno != EINTR { return errno }
      sent += max(0, count)
    }
    return nil
  }
}

extension ReceivedMessage {
  fileprivate var isHeartbeat: Bool {
    if case .heartbeat = self { true } else { false }
  }
}

/// Splits received bytes into whole lines.
struct LineBuffer {
  private var rest: [UInt8] = []

  /// Returns nil if a line is too long.
  mutating func take(_ bytes: [UInt8]) -> [ArraySlice<UInt8>]? {
    rest += bytes
    guard let end = rest.lastIndex(of: UInt8(ascii: "\n")) else {
      return rest.count > Limits.maxEventLineBytes ? nil : []
    }
    let lines = rest[..<end].split(separator: UInt8(ascii: "\n"))
    rest = Array(rest[(end + 1)...])
    return lines.allSatisfy { $0.count <= Limits.maxEventLineBytes } ? lines : nil
  }
}

private let systemSend = send

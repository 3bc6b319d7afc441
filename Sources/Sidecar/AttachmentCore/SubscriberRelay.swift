import DeliveryCore
import DequeModule

/// Connects one subscriber at an attached sidecar with a member, and with the next member when that one is lost. The
/// members deliver and keep the position. The relay only subscribes again, and repeats the lines that have no answer.
package struct SubscriberRelay: Sendable {
  package enum Event: Sendable {
    /// One line without its line end.
    case fromSubscriber([UInt8])
    /// The subscriber sends nothing more.
    case inputEnded
    /// A stream to a member is open.
    case connected
    /// One line without its line end.
    case fromMember([UInt8])
    /// The stream has ended. `isOnPurpose`: the member has closed the connection, and has said why.
    case ended(isOnPurpose: Bool)
    /// No member with a leader can be reached.
    case unreachable(reason: String)
  }

  package enum Action: Hashable, Sendable {
    /// Open a stream to a member, and report `connected` or `unreachable`.
    case connect
    case toMember([UInt8])
    /// One line with its line end.
    case toSubscriber([UInt8])
    /// One of the subscriber's lines has been processed.
    case lineDone
    /// Close the subscriber's connection.
    case close
  }

  private enum Stream {
    case none
    case opening
    case open
    /// The member has said that it has no leader, and is about to close the stream.
    case leaderless
    case over
  }

  private struct Line {
    var bytes: [UInt8]
    /// Nil if the member will refuse the line.
    var op: SubscriberOp?
    /// The relay has written the line, so the subscriber must not see its answer.
    var isOwn = false
  }

  private let noLeaderLine: [UInt8]
  private var stream = Stream.none
  private var unsent: Deque<Line> = []
  private var unanswered: Deque<Line> = []
  /// The `sub` that a member has accepted, and the epoch in its `hello`.
  private var subscription: (line: Line, epoch: UInt32)?
  private var isPaused = false
  private var hasInputEnded = false

  /// - Parameter noLeader: the last message of a member that has no leader.
  package init(noLeader: EventMessage) { noLeaderLine = noLeader.bytes.dropLast() }

  package mutating func step(_ event: Event, into actions: inout [Action]) {
    guard stream != .over else { return }
    switch event {
    case .fromSubscriber(let bytes): take(bytes, into: &actions)
    case .inputEnded: hasInputEnded = true
    case .connected: stream = .open
    case .fromMember(let bytes): pass(bytes, into: &actions)
    case .ended(let isOnPurpose):
      if isOnPurpose, stream != .leaderless { return close(into: &actions) }
      prepareForNextMember()
    case .unreachable(let reason):
      actions.append(.toSubscriber(EventMessage.refused(.unavailable, reason).bytes))
      close(into: &actions)
    }
    pump(into: &actions)
  }

  private mutating func take(_ bytes: [UInt8], into actions: inout [Action]) {
    do throws(OpFailure) {
      // An empty line gets no answer.
      guard let op = try SubscriberOp(parsingLine: bytes) else { return actions.append(.lineDone) }
      unsent.append(Line(bytes: bytes, op: op))
    } catch {
      unsent.append(Line(bytes: bytes, op: nil))
    }
  }

  private mutating func pump(into actions: inout [Action]) {
    if stream == .over { return }
    let isIdle = unsent.isEmpty && unanswered.isEmpty
    if isIdle, hasInputEnded, subscription == nil { return close(into: &actions) }
    if stream == .none, !isIdle {
      stream = .opening
      actions.append(.connect)
    }
    while stream == .open, unanswered.count < AttachmentProtocol.maxOpenLines, let line = unsent.popFirst() {
      unanswered.append(line)
      actions.append(.toMember(line.bytes))
    }
  }

  private mutating func prepareForNextMember() {
    var own: [Line] = []
    if let subscription { own.append(Line(bytes: subscription.line.bytes, op: subscription.line.op, isOwn: true)) }
    if isPaused { own.append(Line(bytes: Array("pause".utf8), op: .pause, isOwn: true)) }
    unsent = Deque(own + (unanswered + unsent).filter { !$0.isOwn })
    unanswered = []
    stream = .none
  }

  private mutating func close(into actions: inout [Action]) {
    stream = .over
    actions.append(.close)
  }

  // MARK: The member's lines

  /// Answers come in the order of the requests, and `hello` is the answer to `sub`.
  private mutating func pass(_ bytes: [UInt8], into actions: inout [Action]) {
    guard bytes != noLeaderLine else {
      stream = .leaderless
      return
    }
    let isHello = bytes.starts(with: #"{"t":"hello""#.utf8)
    let isRefusal = bytes.starts(with: #"{"t":"err""#.utf8)
    let isAnswer = isHello || isRefusal || bytes.starts(with: #"{"t":"ok""#.utf8)
    let whole = Action.toSubscriber(bytes + [UInt8(ascii: "\n")])
    guard isAnswer, let request = unanswered.popFirst() else { return actions.append(whole) }
    if isHello, case .hello(let hello)? = try? ReceivedMessage(parsingLine: bytes) {
      guard subscription?.epoch ?? hello.epoch == hello.epoch else {
        let reason = "the store has been restored, and its events have a new epoch; subscribe again"
        return step(.unreachable(reason: reason), into: &actions)
      }
      subscription = (request, hello.epoch)
    }
    if !isRefusal, request.op == .pause || request.op == .resume { isPaused = request.op == .pause }
    if !request.isOwn {
      actions += [whole, .lineDone]
    } else if isRefusal {
      actions.append(whole)
      close(into: &actions)
    }
  }
}

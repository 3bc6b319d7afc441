import NIOCore
import Primitives
import Synchronization
import Wire

/// A stream that the server may have to end, although neither its client nor its service wants to.
protocol SupervisedStream: AnyObject {
  var call: any GRPCCall { get }
  /// Ends the stream. Called on its call's event loop.
  func end(_ status: GRPCStatus)
}

/// Supervises the long-lived streams of one event loop. It ends all of them if this member's state is corrupt. If there
/// has been no leader for some time, it ends the streams whose clients require one by the metadata `hasleader` (etcd's
/// `monitorLeader`).
///
/// Bound to its event loop.
final class StreamSupervisor<Node: NodeHandle>: @unchecked Sendable {
  /// Checks without a leader after which a stream ends. As in etcd, there is one check per election timeout.
  private static var patience: Int { 3 }

  private struct Entry {
    weak var stream: (any SupervisedStream)?
    var needsLeader: Bool
  }

  private let context: ServiceContext<Node>
  private let eventLoop: any EventLoop
  private var entries: [Entry] = []
  private var timesWithoutLeader = 0
  private var timer: RepeatedTask?

  init(_ context: ServiceContext<Node>, on eventLoop: any EventLoop) {
    self.context = context
    self.eventLoop = eventLoop
  }

  func add(_ stream: any SupervisedStream) {
    entries.append(Entry(stream: stream, needsLeader: stream.call.requiresLeader))
    guard timer == nil else { return }
    let interval = TimeAmount.milliseconds(context.settings.electionTimeoutMilliseconds)
    timer = eventLoop.scheduleRepeatedTask(initialDelay: interval, delay: interval) { [self] _ in look() }
  }

  private func look() {
    entries.removeAll { $0.stream?.call.isOver ?? true }
    guard !entries.isEmpty else {
      timer?.cancel()
      timer = nil
      timesWithoutLeader = 0
      return
    }
    if context.node.isCorrupt {
      end(EtcdErrors.corrupt) { _ in true }
      return
    }
    timesWithoutLeader = context.node.status.leaderID == 0 ? timesWithoutLeader + 1 : 0
    if timesWithoutLeader >= Self.patience { end(EtcdErrors.noLeader) { $0.needsLeader } }
  }

  private func end(_ status: GRPCStatus, _ isConcerned: (Entry) -> Bool) {
    for entry in entries where isConcerned(entry) { entry.stream?.end(status) }
  }
}

/// One supervisor per event loop, created with the loop's first stream.
final class StreamSupervisors<Node: NodeHandle>: Sendable {
  private let supervisors = Mutex<[ObjectIdentifier: StreamSupervisor<Node>]>([:])

  func supervisor(_ context: ServiceContext<Node>, on eventLoop: any EventLoop) -> StreamSupervisor<Node> {
    supervisors.withLock { supervisors in
      let key = ObjectIdentifier(eventLoop)
      if let known = supervisors[key] { return known }
      let made = StreamSupervisor(context, on: eventLoop)
      supervisors[key] = made
      return made
    }
  }
}

extension ServiceContext {
  /// Supervises a stream from its first accepted message on. Call it on the stream's event loop.
  func supervise(_ stream: any SupervisedStream) {
    supervisors.supervisor(self, on: stream.call.eventLoop).add(stream)
  }
}

import EtcdAPI
import FoundationEssentials
import NIOCore
import Primitives
import StateMachine
import Wire

/// etcdserverpb.Maintenance/Snapshot: sends a copy of the state as etcd's database, followed by its SHA-256
/// (`SnapshotBody`). The copy shares the state's storage.
final class SnapshotDownload<Node: NodeHandle>: GRPCHandler {
  private let call: any GRPCCall
  private let context: ServiceContext<Node>
  private let feed: StreamFeed<SnapshotPieces>
  private var isStarted = false

  init(_ call: any GRPCCall, _ context: ServiceContext<Node>) {
    self.call = call
    self.context = context
    feed = StreamFeed(call)
  }

  func receive(_ message: ByteBuffer) {
    guard !isStarted else { return }
    isStarted = true
    // An empty state must not become a backup.
    guard context.node.takesPart else { return feed.finish(EtcdErrors.noLeader) }
    do { _ = try EtcdSnapshotRequest(wire: message) } catch {
      return feed.finish(EtcdErrors.undecodable(error, streaming: true))
    }
    let bound = NIOLoopBound(self, eventLoop: call.eventLoop)
    context.identify(UnaryCall(call, requestBytes: message.readableBytes)) { bound.value.begin(for: $0.caller) }
  }

  private func begin(for caller: Caller) {
    guard !feed.isOver else { return }
    do throws(GRPCStatus) { try context.authorize(caller, .root) } catch {
      context.audit(call.path, caller, error)
      return feed.finish(error)
    }
    feed.start(
      SnapshotPieces(SnapshotBody(context.node.read { copy($0) }), version: context.settings.clusterVersion))
  }

  func halfClosed() {}

  func cancelled() { feed.cancel() }

  func writable() { feed.resume() }
}

/// The messages of a `SnapshotDownload`.
struct SnapshotPieces: StreamedMessages {
  /// etcd's piece size.
  private static let pieceBytes = 32 * 1024
  private static let piecesAtOnce = 32

  private var body: SnapshotBody
  private let version: String
  private var sentBytes = 0

  init(_ body: SnapshotBody, version: String) {
    self.body = body
    self.version = version
  }

  var isComplete: Bool { body.isDone }

  mutating func next() -> [ByteBuffer] {
    // One share at a time is measured, because other work waits for the thread.
    if !body.isMeasured { body.measure() }
    var messages: [ByteBuffer] = []
    while messages.count < Self.piecesAtOnce, body.isMeasured, let piece = body.next(maxBytes: Self.pieceBytes) {
      var response = EtcdSnapshotResponse()
      response.blob = Data(piece)
      sentBytes += piece.count
      response.version = version
      response.remainingBytes = UInt64(body.byteCount - sentBytes)
      messages.append(response.wireBuffer)
    }
    return messages
  }
}

/// Copies the applied state. A borrowed machine cannot be returned without an explicit copy.
private func copy(_ machine: borrowing StateMachine) -> StateMachine { copy machine }

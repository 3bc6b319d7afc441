import EtcdCoding
import Keyspace
import NIOCore
import Primitives
import StateMachine
import Wire

/// etcdserverpb.KV/RangeStream: the answer to a range request in messages of moderate size, all from one moment.
/// Kubernetes lists with it. A thread reads the records, only as fast as the client takes them.
final class RangeStream<Node: NodeHandle>: GRPCHandler {
  private let call: any GRPCCall
  private let context: ServiceContext<Node>
  private let feed: StreamFeed<RangeStreamParts>
  private var isStarted = false

  init(_ call: any GRPCCall, _ context: ServiceContext<Node>) {
    self.call = call
    self.context = context
    feed = StreamFeed(call)
  }

  func receive(_ message: ByteBuffer) {
    guard !isStarted else { return }
    isStarted = true
    if let refusal = context.refusal(of: call) { return feed.finish(refusal) }
    let request: RangeCall
    do { request = try RangeCall(wire: message) } catch {
      return feed.finish(EtcdErrors.undecodable(error, streaming: true))
    }
    do throws(GRPCStatus) { try RequestCheck.checkStreamed(request.query) } catch { return feed.finish(error) }
    let (context, query, isSerializable) = (context, request.query, request.isSerializable)
    let bound = NIOLoopBound(self, eventLoop: call.eventLoop)
    context.identify(UnaryCall(call, requestBytes: message.readableBytes)) { identified in
      if isSerializable { return bound.value.begin(query, for: identified.caller) }
      context.afterBarrier(identified) { bound.value.begin(query, for: $0.caller) }
    }
  }

  private func begin(_ query: RangeQuery, for caller: Caller) {
    guard !feed.isOver else { return }
    let parts: RangeStreamParts
    do throws(GRPCStatus) {
      try context.authorize(caller) { (auth, stamp) throws(AuthError) in try auth.check(stamp, .read, query.range) }
      let keyspace = context.node.read { $0.keyspace }
      try context.confirm(caller)
      parts = try RangeStreamParts(query, in: keyspace, header: context.answerHeader(revision: keyspace.revision))
    } catch {
      context.audit(call.path, caller, error)
      return feed.finish(error)
    }
    context.metrics.ranges.add()
    feed.start(parts)
  }

  func halfClosed() {}

  func cancelled() { feed.cancel() }

  func writable() { feed.resume() }
}

/// The messages of a `RangeStream`. As in etcd, only the last one has a header and the number of keys.
struct RangeStreamParts: StreamedMessages {
  /// Below the largest message that gRPC clients accept by default, 4 MiB, also with the largest record at the end.
  private static let messageBytes = 256 * 1024

  private let header: AnswerHeader
  private let keysOnly: Bool
  private let wantsRecords: Bool
  private var cursor: RangeCursor
  private var recordsLeft: Int
  private var count = 0
  private(set) var isComplete = false

  init(_ query: RangeQuery, in keyspace: Keyspace, header: AnswerHeader) throws(GRPCStatus) {
    self.header = header
    keysOnly = query.keysOnly
    recordsLeft = query.countOnly ? 0 : query.limit > 0 ? Int(clamping: query.limit) : .max
    do throws(KeyspaceError) { cursor = try RangeCursor(keyspace, query.range, revision: query.revision) } catch {
      throw EtcdErrors.status(for: error)
    }
    wantsRecords = !query.countOnly
  }

  mutating func next() -> [ByteBuffer] { [nextMessage()] }

  private mutating func nextMessage() -> ByteBuffer {
    var records: [KeyRecord] = []
    var bytes = 0
    var isFull = false
    if recordsLeft > 0 {
      let (keysOnly, limit) = (keysOnly, recordsLeft)
      cursor.visit { record in
        records.append(record)
        bytes += record.fieldSize(keysOnly: keysOnly)
        isFull = bytes >= Self.messageBytes && records.count < limit
        return !isFull && records.count < limit
      }
    }
    recordsLeft -= records.count
    count += records.count
    guard !isFull else { return Self.message(bytes) { write(records, &$0) } }
    isComplete = true
    let rest = cursor.countRest()
    let (total, more) = (Int64(count + rest), wantsRecords && rest > 0)
    return Self.message(header.fieldSize + bytes + ProtobufSize.bool(more) + ProtobufSize.int64(total)) {
      $0.int64(4, total)
      $0.bool(3, more)
      write(records, &$0)
      header.write(&$0)
    }
  }

  private func write(_ records: [KeyRecord], _ writer: inout ProtobufWriter) {
    for record in records.reversed() { record.write(2, keysOnly: keysOnly, &writer) }
  }

  /// etcdserverpb.RangeStreamResponse with a RangeResponse of this size.
  private static func message(_ size: Int, _ body: (inout ProtobufWriter) -> Void) -> ByteBuffer {
    ProtobufWriter.write(ProtobufSize.message(size)) { $0.message(1, body) }
  }
}

import EtcdCoding
import Keyspace
import NIOCore
import NIOPosix
import Primitives
import Wire

/// The response to a range request, ready to be sent.
enum RangePayload {
  case whole(ByteBuffer)
  case inParts(RangeParts)

  /// Larger responses are encoded in parts as the client takes them.
  private static let largeAnswerBytes = 512 * 1024
  /// The largest message that grpc-go sends for etcd.
  private static let maxAnswerBytes = Int(Int32.max)

  init(_ result: RangeResult, header: AnswerHeader) throws(GRPCStatus) {
    let answer = RangeAnswer(header: header, result: result)
    let size = answer.size
    guard size >= Self.largeAnswerBytes else {
      self = .whole(answer.wireBuffer(size: size))
      return
    }
    try self.init(RangeParts(answer, size: size))
  }

  init(_ parts: RangeParts) throws(GRPCStatus) {
    let size = parts.byteCount
    guard size <= Self.maxAnswerBytes else {
      throw GRPCStatus(
        .resourceExhausted, "grpc: trying to send message larger than max (\(size) vs. \(Self.maxAnswerBytes))")
    }
    self = size < Self.largeAnswerBytes ? .whole(parts.whole()) : .inParts(parts)
  }
}

extension UnaryCall {
  func succeed(_ payload: RangePayload) {
    switch payload {
    case .whole(let answer): succeed(answer)
    case .inParts(let parts): succeed(parts)
    }
  }

  func finish(_ outcome: Result<RangePayload, GRPCStatus>) {
    switch outcome {
    case .success(let payload): succeed(payload)
    case .failure(let status): fail(status)
    }
  }
}

/// Runs reads that are too long for an event loop on threads of their own.
enum RangeScan {
  /// Few threads, so that scans delay each other rather than other requests. They run as long as the process.
  private static let pool: NIOThreadPool = {
    let pool = NIOThreadPool(numberOfThreads: 2)
    pool.start()
    return pool
  }()

  /// Runs `work` on another thread and sends its result from the call's event loop.
  static func run(_ call: UnaryCall, _ work: @escaping @Sendable () throws(GRPCStatus) -> RangePayload) {
    pool.submit { state in
      let outcome: Result<RangePayload, GRPCStatus>
      do throws(GRPCStatus) {
        guard case .active = state else { throw EtcdErrors.stopped }
        outcome = .success(try work())
      } catch {
        outcome = .failure(error)
      }
      // Only the event loop uses the result from here on.
      nonisolated(unsafe) let moved = outcome
      call.eventLoop.execute { call.finish(moved) }
    }
  }

  /// Runs `work` on another thread, and `then` with its result on the event loop.
  static func run<Value: Sendable>(
    on eventLoop: any EventLoop, _ work: @escaping @Sendable () -> Value, then: @escaping @Sendable (Value) -> Void
  ) {
    pool.submit { _ in
      let result = work()
      eventLoop.execute { then(result) }
    }
  }

  /// Reads a range of any length, in key order if possible.
  static func read(
    _ query: RangeQuery, in keyspace: Keyspace, header: AnswerHeader
  ) throws(GRPCStatus) -> RangePayload {
    let parts: RangeParts
    do throws(KeyspaceError) {
      parts =
        query.isReadInOrder
        ? RangeParts(query, try RangeCursor(keyspace, query.range, revision: query.revision), header: header)
        : try RangeParts(query, in: keyspace, header: header)
    } catch {
      throw EtcdErrors.status(for: error)
    }
    return try RangePayload(parts)
  }
}

extension RangeQuery {
  /// Whether the records are returned one by one in index order, without sorting or filtering.
  fileprivate var isReadInOrder: Bool {
    !countOnly && sortTarget == .key && sortOrder != .descend && minModRevision == 0 && maxModRevision == 0
      && minCreateRevision == 0 && maxCreateRevision == 0
  }
}

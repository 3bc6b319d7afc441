import EtcdAPI
import NIOCore
import SwiftProtobuf
import Wire

/// Calls this member's own methods on behalf of a client's call, with its metadata and therefore its permissions.
/// etcd's lock and election services use a client inside the server for this. Inner calls do not appear in the metrics.
struct InnerCalls {
  /// Metadata that the called methods may read.
  private static let passedOn = ["token", "authorization", "hasleader", "client-api-version"]

  let eventLoop: any EventLoop
  private let registry: GRPCRegistry
  private let context: LocalCall.Context

  init(_ registry: GRPCRegistry, for call: any GRPCCall) {
    self.registry = registry
    eventLoop = call.eventLoop
    var metadata: [String: String] = [:]
    for name in Self.passedOn { metadata[name] = call.metadata(name) }
    context = LocalCall.Context(metadata: metadata, peerCommonName: call.peerCommonName)
  }

  /// `then` is called once on the event loop, possibly before this method returns.
  func ask<Request: Message, Response: Message>(
    _ path: String, _ request: Request, then: @escaping (Result<Response, GRPCStatus>) -> Void
  ) {
    let call = LocalCall(path, of: registry, context, on: eventLoop, caller: InnerQuestion(then))
    call.send(request: request.wireBuffer)
    call.end()
  }

  func transact(_ request: EtcdTxnRequest, then: @escaping (Result<EtcdTxnResponse, GRPCStatus>) -> Void) {
    ask("/etcdserverpb.KV/Txn", request, then: then)
  }

  func range(_ request: EtcdRangeRequest, then: @escaping (Result<EtcdRangeResponse, GRPCStatus>) -> Void) {
    ask("/etcdserverpb.KV/Range", request, then: then)
  }

  func delete(
    _ request: EtcdDeleteRangeRequest, then: @escaping (Result<EtcdDeleteRangeResponse, GRPCStatus>) -> Void
  ) {
    ask("/etcdserverpb.KV/DeleteRange", request, then: then)
  }

  /// The lease that a request names, or a new one if it names none.
  func lease(_ id: Int64, then: @escaping (Result<Int64, GRPCStatus>) -> Void) {
    guard id == 0 else { return then(.success(id)) }
    let request = EtcdLeaseGrantRequest.with { $0.ttl = Self.newLeaseSeconds }
    ask("/etcdserverpb.Lease/LeaseGrant", request) { (answer: Result<EtcdLeaseGrantResponse, GRPCStatus>) in
      then(answer.map(\.id))
    }
  }

  /// etcd's TTL for a caller without a lease. Only the caller can renew that lease.
  private static let newLeaseSeconds: Int64 = 60

  /// Starts a watch, which runs until `InnerWatch.stop` or until it ends by itself.
  func watch(_ request: EtcdWatchCreateRequest, reader: any InnerWatchReader) -> InnerWatch {
    let watch = InnerWatch(reader)
    let call = LocalCall("/etcdserverpb.Watch/Watch", of: registry, context, on: eventLoop, caller: watch)
    watch.call = call
    call.send(request: EtcdWatchRequest.with { $0.createRequest = request }.wireBuffer)
    return watch
  }
}

/// Receives the response to one inner call.
private final class InnerQuestion<Response: Message>: LocalCaller {
  private let then: (Result<Response, GRPCStatus>) -> Void
  private var message: ByteBuffer?

  init(_ then: @escaping (Result<Response, GRPCStatus>) -> Void) { self.then = then }

  func received(_ message: ByteBuffer) { self.message = message }

  func finished(_ status: GRPCStatus) {
    guard status == .ok, let message else { return then(.failure(status)) }
    do {
      then(.success(try Response(wire: message)))
    } catch {
      then(.failure(EtcdErrors.undecodable(error, streaming: false)))
    }
  }
}

protocol InnerWatchReader: AnyObject {
  func changed(_ events: [EtcdEvent], _ header: EtcdResponseHeader)
  /// The watch has ended. nil means that its revision was compacted; read the range again in that case.
  func watchEnded(_ status: GRPCStatus?)
  /// Bytes that the reader's own client has not taken.
  var pendingBytes: Int { get }
  func notifyWhenDrained()
}

/// A watch of one range. It keeps itself alive until it ends.
final class InnerWatch: LocalCaller {
  fileprivate var call: LocalCall?
  private weak var reader: (any InnerWatchReader)?

  init(_ reader: any InnerWatchReader) { self.reader = reader }

  func stop() {
    reader = nil
    call?.cancel()
    call = nil
  }

  func drained() { call?.drained() }

  var pendingBytes: Int { reader?.pendingBytes ?? 0 }
  func notifyWhenDrained() { reader?.notifyWhenDrained() }

  func received(_ message: ByteBuffer) {
    guard let reader else { return }
    let answer: EtcdWatchResponse
    do {
      answer = try EtcdWatchResponse(wire: message)
    } catch {
      stop()
      return reader.watchEnded(EtcdErrors.undecodable(error, streaming: true))
    }
    if answer.canceled {
      stop()
      let reason = answer.cancelReason
      return reader.watchEnded(answer.compactRevision > 0 ? nil : GRPCStatus(.failedPrecondition, reason))
    }
    if !answer.events.isEmpty { reader.changed(answer.events, answer.header) }
  }

  func finished(_ status: GRPCStatus) {
    let reader = reader
    stop()
    reader?.watchEnded(status)
  }
}

extension EtcdClient {
  /// Watches keys. The watch begins with this call, not with the first iteration. It ends when the sequence is
  /// released, its task is cancelled, or `cancel` is called.
  ///
  /// All events are delivered in order, each revision as a whole and exactly once, even if connections or members fail.
  /// The first batch is empty and states where the watch begins. The sequence throws `EtcdError.compacted` if its next
  /// revision was compacted before it could be delivered, for example because the consumer was too slow. It throws
  /// `refused` if the server refuses the watch.
  ///
  /// Many watches share one stream. A slow consumer does not delay the others, and uses at most
  /// `WatchOptions.maxBufferBytes` of memory, plus one revision.
  public func watch(_ range: KeyRange, _ options: WatchOptions = WatchOptions()) -> Watch {
    let buffer = WatchBuffer(maxBytes: options.maxBufferBytes)
    let handle = WatchHandle(client: self, buffer: buffer)
    withCore { core in core.watches.add(handle.id, WatchTarget(range: range, options: options), buffer) }
    return Watch(handle: handle)
  }

  /// Requests the progress of all watches of this client. Each watch delivers an empty batch with the current revision,
  /// after all events up to that revision. This gives a recent revision to resume from even if a prefix rarely changes.
  /// Watches that are being created or resumed do not answer.
  ///
  /// - Throws: `refused` (unimplemented) with etcd before 3.4.25 or 3.5.8, which may answer before it has sent all
  ///   events.
  public func requestWatchProgress(timeout: Duration? = nil) async throws(EtcdError) {
    let version = try await status(timeout: timeout).version
    guard ServerVersion(version)?.answersProgressInOrder == true else {
      throw .refused(
        .init(
          code: .unimplemented,
          message: "etcd \(version) may answer a progress request before it has sent earlier events"))
    }
    withCore { core in core.watches.requestProgress() }
  }

  /// Batches of events, for a single consumer.
  public struct Watch: AsyncSequence, Sendable {
    public typealias Element = WatchBatch
    public typealias Failure = EtcdError

    let handle: WatchHandle

    /// Ends the sequence after the batches that are already buffered, and cancels the watch on the server.
    public func cancel() { handle.cancel() }

    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(handle: handle) }

    public struct AsyncIterator: AsyncIteratorProtocol {
      let handle: WatchHandle

      public mutating func next() async throws -> WatchBatch? { try await next(isolation: nil) }

      /// Returns nil after `cancel`, and when the task is cancelled.
      public mutating func next(isolation actor: isolated (any Actor)?) async throws(EtcdError) -> WatchBatch? {
        try await handle.next()
      }
    }
  }
}

/// The keys to watch, with the options.
package struct WatchTarget: Sendable {
  var range: EtcdClient.KeyRange
  var options: EtcdClient.WatchOptions

  package init(range: EtcdClient.KeyRange, options: EtcdClient.WatchOptions) {
    self.range = range
    self.options = options
  }
}

/// Identifies a watch within this client.
package typealias WatchKey = Int

/// Ends the watch when the last reference is released.
final class WatchHandle: Sendable {
  let id: WatchKey
  private let client: EtcdClient
  private let buffer: WatchBuffer

  init(client: EtcdClient, buffer: WatchBuffer) {
    self.client = client
    self.buffer = buffer
    id = client.nextWatchKey()
  }

  deinit { cancel() }

  func cancel() {
    buffer.finish(.success(()))
    let id = id
    client.withCore { core in core.watches.remove(id) }
  }

  func next() async throws(EtcdError) -> EtcdClient.WatchBatch? {
    let result = await withTaskCancellationHandler {
      await buffer.next()
    } onCancel: {
      cancel()
    }
    guard let step = try result.get() else { return nil }
    if step.isDrained {
      let id = id
      client.withCore { core in core.watches.drained(id) }
    }
    return step.batch
  }
}

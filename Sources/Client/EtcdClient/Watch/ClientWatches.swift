import EtcdAPI
import NIOCore
import Wire

/// Connects the watches with their shared stream and their consumers. Lives on the event loop.
final class ClientWatches: StreamOwner {
  private var table: WatchStreamState
  private var buffers: [WatchKey: WatchBuffer] = [:]
  private unowned let core: ClientCore
  private lazy var stream = LastingStream(UnaryMethod.watchPath, core, self)

  init(_ core: ClientCore) {
    self.core = core
    table = WatchStreamState(hasCredentials: core.hasCredentials)
  }

  func add(_ key: WatchKey, _ target: WatchTarget, _ buffer: WatchBuffer) {
    guard !core.isClosed else { return buffer.finish(.failure(.closed)) }
    // The watch may have been released before it was added.
    guard !buffer.isFinished else { return }
    buffers[key] = buffer
    perform(table.add(key, target))
    stream.want()
  }

  func remove(_ key: WatchKey) {
    buffers[key] = nil
    perform(table.remove(key))
    restIfEmpty()
  }

  /// The consumer has drained its buffer.
  func drained(_ key: WatchKey) { perform(table.unpark(key)) }

  func requestProgress() { perform(table.requestProgress()) }

  func linkLost() { stream.reopen() }

  func close(_ error: EtcdError) {
    stream.unwant()
    endAll(error)
  }

  private func endAll(_ error: EtcdError) {
    for key in table.removeAll() { buffers.removeValue(forKey: key)?.finish(.failure(error)) }
  }

  // MARK: The stream

  func streamOpened(_ stream: LastingStream) { perform(table.opened()) }

  func streamReceived(_ message: ByteBuffer) {
    do {
      perform(table.received(try EtcdWatchResponse(wire: message), bytes: message.readableBytes))
    } catch {
      endAll(.badAnswer("a watch's message: \(error)"))
    }
    restIfEmpty()
  }

  /// Closes the stream if there are no watches.
  private func restIfEmpty() {
    guard table.isEmpty else { return }
    stream.unwant()
    table.lost()
  }

  func streamLost() { table.lost() }

  func streamRefused(_ error: EtcdError) {
    table.lost()
    endAll(error)
  }

  private func perform(_ actions: [WatchStreamState.Action]) {
    for action in actions {
      switch action {
      case .deliver(let key, let batch, let bytes):
        if let buffer = buffers[key], !buffer.push(batch, bytes: bytes) { perform(table.park(key)) }
      case .end(let key, let error):
        buffers.removeValue(forKey: key)?.finish(.failure(error))
      case .request(let request): stream.send(request.wireBuffer)
      case .renewToken: stream.renewToken()
      }
    }
  }
}

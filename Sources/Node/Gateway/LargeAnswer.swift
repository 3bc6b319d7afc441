import NIOCore
import Synchronization
import Wire

/// A large answer, sent in pieces as the client takes them. It is aborted if the client takes nothing for too long.
/// Keeps itself alive until it is finished.
final class LargeAnswer {
  /// Smaller answers are sent at once.
  static let minBytes = 256 * 1024

  private static let pieceBytes = 64 * 1024
  /// Bytes that may be queued in the stream.
  private static let aheadBytes = 256 * 1024

  private let stream: any HTTPStream
  private var json: ByteBuffer
  private let stallTimeout: TimeAmount
  private var done: (() -> Void)?
  private var timer: Scheduled<Void>?
  private var lastPendingBytes = 0

  init(_ stream: any HTTPStream, _ json: ByteBuffer, stallTimeout: TimeAmount, done: @escaping () -> Void) {
    self.stream = stream
    self.json = json
    self.stallTimeout = stallTimeout
    self.done = done
  }

  func start() {
    stream.onClose = { self.finish() }
    stream.onWritable = { self.write() }
    watch()
    write()
  }

  private func write() {
    while json.readableBytes > 0, stream.pendingBytes < Self.aheadBytes {
      stream.write(json.readSlice(length: min(Self.pieceBytes, json.readableBytes))!)
    }
    guard json.readableBytes == 0 else { return stream.notifyWhenDrained() }
    stream.end()
    finish()
  }

  private func watch() {
    timer = stream.eventLoop.assumeIsolatedUnsafeUnchecked().scheduleTask(in: stallTimeout) {
      guard self.done != nil else { return }
      let unread = self.json.readableBytes + self.stream.pendingBytes
      guard unread != self.lastPendingBytes else { return self.stream.abort() }
      self.lastPendingBytes = unread
      self.watch()
    }
  }

  private func finish() {
    timer?.cancel()
    timer = nil
    json = ByteBuffer()
    let done = done
    self.done = nil
    done?()
  }
}

/// Limits the memory for all large answers together.
final class AnswerBudget: Sendable {
  /// An answer is held as protobuf, as JSON, and in the buffers to the client.
  private static let bytesPerByte = 4

  private let limit: Int
  private let used = Mutex(0)

  init(limit: Int) { self.limit = limit }

  /// Reserves memory for an answer of this size and returns the amount; nil if there is not enough.
  func take(_ bytes: Int) -> Int? {
    let cost = bytes * Self.bytesPerByte
    return used.withLock { used in
      guard used + cost <= limit else { return nil }
      used += cost
      return cost
    }
  }

  func give(back cost: Int) { used.withLock { $0 -= cost } }
}

import DequeModule
import PeerProtocol

/// Frames that wait for one connection to a peer. Any thread adds frames; the connection's event loop takes them. Both
/// hold the lock around the queue only for a moment.
struct LaneQueue {
  struct Admission {
    var isAccepted: Bool
    /// The caller has to wake the event loop.
    var wakes: Bool
  }

  private let maxMessages: Int
  private let maxBytes: Int
  /// False while there is no connection and none is being made.
  private var isOpen = false
  private var frames: Deque<EncodedFrame> = []
  private(set) var byteCount = 0
  /// Whether the event loop will look at the queue without being woken.
  private var isAwaited = false
  /// A frame was refused, and the overflow has not been reported yet.
  private var hasOverflowed = false

  init(maxMessages: Int, maxBytes: Int) {
    self.maxMessages = maxMessages
    self.maxBytes = maxBytes
  }

  mutating func append(_ frame: EncodedFrame) -> Admission {
    guard isOpen else { return Admission(isAccepted: false, wakes: false) }
    // A frame above the limit is accepted if the queue is empty.
    guard frames.isEmpty || (frames.count < maxMessages && byteCount + frame.byteCount <= maxBytes) else {
      defer { hasOverflowed = true }
      return Admission(isAccepted: false, wakes: !hasOverflowed)
    }
    frames.append(frame)
    byteCount += frame.byteCount
    defer { isAwaited = true }
    return Admission(isAccepted: true, wakes: !isAwaited)
  }

  /// Returns the next frames: together at most `limit` bytes, but at least one frame. Returns none if the queue is
  /// empty; the next `append` then wakes the event loop.
  mutating func take(upTo limit: Int) -> [EncodedFrame] {
    var taken: [EncodedFrame] = []
    var bytes = 0
    while let next = frames.first, taken.isEmpty || bytes + next.byteCount <= limit {
      frames.removeFirst()
      bytes += next.byteCount
      taken.append(next)
    }
    byteCount -= bytes
    isAwaited = !taken.isEmpty
    return taken
  }

  /// Whether a frame was refused since the last call.
  mutating func takeOverflow() -> Bool {
    defer { hasOverflowed = false }
    return hasOverflowed
  }

  mutating func open() { isOpen = true }

  /// - Returns: the number of frames that are dropped.
  mutating func close() -> Int {
    defer { self = LaneQueue(maxMessages: maxMessages, maxBytes: maxBytes) }
    return frames.count
  }
}

import PeerProtocol
import PeerTransport
import StateMachine

/// Reads a state as the bytes of its snapshot. The state is a copy that shares storage with the current one. Its bytes
/// are generated on demand and are the same each time.
struct StateSource: SnapshotSource {
  let mark: [UInt8]
  /// Unknown until all bytes are generated.
  let byteCount: UInt64? = nil
  private let state: StateMachine

  /// - Parameter mark: the encoded message that names the state.
  init(_ state: StateMachine, mark: [UInt8]) {
    self.state = state
    self.mark = mark
  }

  func open(at offset: UInt64) throws -> any SnapshotStream { Stream(state, from: offset) }

  private final class Stream: SnapshotStream, @unchecked Sendable {
    private static let skippedAtOnceBytes = 1 << 20
    private var writer: StateSnapshotWriter

    init(_ state: StateMachine, from offset: UInt64) {
      writer = StateSnapshotWriter(state)
      var rest = offset
      while rest > 0, let piece = writer.next(maxBytes: Int(min(rest, UInt64(Self.skippedAtOnceBytes)))) {
        rest -= UInt64(piece.count)
      }
    }

    func read(upTo limit: Int) throws -> [UInt8] { writer.next(maxBytes: limit) ?? [] }
  }
}

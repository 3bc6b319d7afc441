import CacheToolsCore
import NIOCore
import Wire

/// The messages of a successful call.
struct WitnessedCall: Sendable {
  var call: RemoteCacheCall
  /// As much of it as `call.requestReading` says.
  var request: ByteBuffer
  var answer: ByteBuffer
  /// A message that is too large, or compressed in an unknown way.
  var isUnreadable = false

  var byteCount: Int { request.readableBytes + answer.readableBytes }
}

/// Collects the small messages of one call, and hands them over when the call has succeeded.
final class CallWitness: RelayListener {
  /// gRPC servers take 4 MiB by default.
  private static let maxMessageBytes = 32 << 20
  /// The beginning of an upload: the prefix of its first message and the name of the blob.
  private static let beginningBytes = GRPCDeframer.prefixBytes + BlobResource.maxNameBytes

  private let handOver: (WitnessedCall) -> Void
  private let requestEncoding: String?
  private var answerEncoding: String?
  private var request = GRPCDeframer()
  private var answer = GRPCDeframer()
  private var beginning = ByteBuffer()
  private var witnessed: WitnessedCall

  /// Nil for a call that tells nothing.
  init?(path: String, encoding: String?, handOver: @escaping (WitnessedCall) -> Void) {
    guard let call = RemoteCacheCall(rawValue: path) else { return nil }
    witnessed = WitnessedCall(call: call, request: ByteBuffer(), answer: ByteBuffer())
    requestEncoding = encoding
    self.handOver = handOver
  }

  func sent(_ bytes: ByteBuffer) {
    switch witnessed.call.requestReading {
    case .nothing: break
    case .beginning:
      let count = min(Self.beginningBytes - beginning.readableBytes, bytes.readableBytes)
      // Copied: a slice would keep all that was read with it.
      if count > 0 { beginning.writeBytes(bytes.readableBytesView.prefix(count)) }
    case .whole: read(bytes, with: &request, requestEncoding, into: \.request)
    }
  }

  func answerBegan(encoding: String?) { answerEncoding = encoding }

  func received(_ bytes: ByteBuffer) {
    if witnessed.call.readsAnswer { read(bytes, with: &answer, answerEncoding, into: \.answer) }
  }

  private func read(
    _ bytes: ByteBuffer, with deframer: inout GRPCDeframer, _ encoding: String?,
    into message: WritableKeyPath<WitnessedCall, ByteBuffer>
  ) {
    guard !witnessed.isUnreadable else { return }
    deframer.append(bytes)
    do throws(GRPCStatus) {
      if let whole = try deframer.next(limit: Self.maxMessageBytes, encoding: { encoding }) {
        witnessed[keyPath: message] = whole
      }
    } catch {
      witnessed.isUnreadable = true
      deframer.reset()
    }
  }

  func ended(_ code: GRPCCode?) {
    guard code == .ok else { return }
    if witnessed.call.requestReading == .beginning {
      // A compressed message is passed over: its blob is registered when an action names it.
      guard beginning.readInteger(as: UInt8.self) == 0, beginning.readSlice(length: 4) != nil else { return }
      witnessed.request = beginning
    }
    handOver(witnessed)
  }
}

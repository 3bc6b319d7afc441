import AdapterCore
import NIOCore
import Wire

/// The messages of a call that has told something.
struct WitnessedCall: Sendable {
  typealias Headers = [(name: String, value: String)]

  var call: RemoteCacheCall
  /// As much of it as `call.requestReading` says.
  var request = ByteBuffer()
  var answer = ByteBuffer()
  /// The client's own headers, if the call can bring a result. They may be credentials: no message may show them.
  var headers: Headers = []
  /// A message that is too large, or compressed in an unknown way.
  var isUnreadable = false

  var byteCount: Int {
    headers.reduce(request.readableBytes + answer.readableBytes) { $0 + $1.name.utf8.count + $1.value.utf8.count }
  }
}

/// Collects the small messages of one call, and hands them over as soon as they tell something. For most calls that is
/// when they have succeeded.
final class CallWitness: RelayListener {
  /// gRPC servers take 4 MiB by default.
  private static let maxMessageBytes = 32 << 20
  /// The beginning of an upload: the prefix of its first message and the name of the blob.
  private static let beginningBytes = GRPCDeframer.prefixBytes + BlobResource.maxNameBytes
  /// Headers about one call and its transport, besides those that begin with `grpc-`.
  private static let transportHeaders: Set = ["content-length", "content-type", "host", "te", "user-agent"]

  private let handOver: (WitnessedCall) -> Void
  private let requestEncoding: String?
  private var answerEncoding: String?
  private var request = GRPCDeframer()
  private var answer = GRPCDeframer()
  private var beginning = ByteBuffer()
  /// Nil unless the answer has blobs, and is not compressed.
  private var skimmer: BatchReadSkimmer?
  private var answeredBytes = 0
  private var stateCount = 0
  private var witnessed: WitnessedCall

  /// Nil for a call that tells nothing.
  init?(path: String, headers: RelayedHeaders, handOver: @escaping (WitnessedCall) -> Void) {
    guard let call = RemoteCacheCall(rawValue: path) else { return nil }
    witnessed = WitnessedCall(call: call)
    if call.bringsResult {
      witnessed.headers = headers.all.filter { name, _ in
        !name.hasPrefix(":") && !name.hasPrefix("grpc-") && !Self.transportHeaders.contains(name)
      }
    }
    requestEncoding = headers.encoding
    self.handOver = handOver
  }

  func sent(_ bytes: ByteBuffer) {
    switch witnessed.call.requestReading {
    case .nothing: break
    case .beginning:
      let count = min(Self.beginningBytes - beginning.readableBytes, bytes.readableBytes)
      // Copied: a slice would keep all that was read with it.
      if count > 0 { beginning.writeBytes(bytes.readableBytesView.prefix(count)) }
    case .whole:
      if let message = messages(in: bytes, with: &request, requestEncoding).last { witnessed.request = message }
    }
  }

  func answerBegan(encoding: String?) { answerEncoding = encoding }

  func received(_ bytes: ByteBuffer) {
    guard let first = bytes.readableBytesView.first else { return }
    defer { answeredBytes += bytes.readableBytes }
    switch witnessed.call.answerReading {
    case .nothing: break
    // A download may take long, and the client may leave before its end.
    case .arrival: if answeredBytes == 0 { handOver(witnessed) }
    case .withoutContents where answeredBytes == 0 ? first == 0 : skimmer != nil:
      if answeredBytes == 0 { skimmer = BatchReadSkimmer() }
      skimmer?.take(bytes.readableBytesView.dropFirst(max(0, GRPCDeframer.prefixBytes - answeredBytes)))
    // A compressed answer with blobs can only be read as a whole.
    case .whole, .withoutContents:
      if let message = messages(in: bytes, with: &answer, answerEncoding).last { witnessed.answer = message }
    case .states:
      for message in messages(in: bytes, with: &answer, answerEncoding) {
        // Copied, because it may be kept for as long as the execution runs.
        witnessed.answer = ByteBuffer(bytes: message.readableBytesView)
        stateCount += 1
        // The first state has the name by which the client may continue in another call.
        if stateCount == 1 { handOver(witnessed) }
      }
    }
  }

  /// The messages that these bytes complete.
  private func messages(in bytes: ByteBuffer, with deframer: inout GRPCDeframer, _ encoding: String?) -> [ByteBuffer] {
    guard !witnessed.isUnreadable else { return [] }
    deframer.append(bytes)
    var messages: [ByteBuffer] = []
    do throws(GRPCStatus) {
      while let whole = try deframer.next(limit: Self.maxMessageBytes, encoding: { encoding }) {
        messages.append(whole)
      }
    } catch {
      witnessed.isUnreadable = true
      deframer.reset()
    }
    return messages
  }

  func ended(_ code: GRPCCode?) {
    switch witnessed.call.answerReading {
    // A client that has its result need not wait for the end of the stream.
    case .states: guard stateCount > 1 || witnessed.isUnreadable else { return }
    case .arrival: guard code == .ok, answeredBytes == 0 else { return }
    case .nothing, .whole, .withoutContents: guard code == .ok else { return }
    }
    if witnessed.call.requestReading == .beginning {
      // A compressed message is passed over: its blob is registered when an action names it.
      guard beginning.readInteger(as: UInt8.self) == 0, beginning.readSlice(length: 4) != nil else { return }
      witnessed.request = beginning
    }
    if let skimmer {
      witnessed.answer = ByteBuffer(bytes: skimmer.message ?? [])
      witnessed.isUnreadable = skimmer.message == nil
    }
    handOver(witnessed)
  }
}

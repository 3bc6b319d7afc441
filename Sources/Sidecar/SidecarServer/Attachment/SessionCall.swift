import AttachedSidecars
import AttachmentCore
import CacheSidecar
import DeliveryCore
import NIOCore
import PKI
import Primitives
import Wire

/// A member's end of `AttachmentProtocol.session`.
final class SessionCall: GRPCHandler {
  /// A sidecar that does not take so much is dropped.
  private static let maxPendingBytes = 64 << 20

  private let call: any GRPCCall
  private let service: AttachmentService
  private let refusal: @Sendable () -> GRPCStatus?
  private var open: (attachment: Attachment, ticket: String)?
  private var beats: Scheduled<Void>?
  private var heardAt: NIODeadline
  /// The connection's count at the last beat.
  private var receivedBytes = 0
  private var leaderlessMilliseconds: Int64 = 0

  init(_ call: any GRPCCall, _ service: AttachmentService, refusal: @escaping @Sendable () -> GRPCStatus?) {
    self.call = call
    self.service = service
    self.refusal = refusal
    heardAt = call.eventLoop.now
    scheduleBeat()
  }

  func receive(_ bytes: ByteBuffer) {
    heardAt = call.eventLoop.now
    let message: Uplink?
    do { message = try Uplink(decoding: Array(bytes.readableBytesView)) } catch {
      return end(GRPCStatus(.invalidArgument, "not a valid message of a sidecar: \(error)"))
    }
    guard let message, !call.isOver else { return }
    if let attachment = open?.attachment {
      Task { await attachment.take(message) }
    } else if case .hello(let hello) = message {
      begin(hello)
    }
  }

  private func begin(_ hello: Uplink.Hello) {
    guard hello.prefix == service.prefix else {
      return end(GRPCStatus(.unimplemented, "its sidecar has the prefix \(service.prefix)"))
    }
    if let refusal = refusal() { return end(refusal) }
    guard Subscription.isValidName(hello.name) else {
      return end(GRPCStatus(.invalidArgument, "its --name may have only letters, digits and . _ - : @"))
    }
    if let refusal = hello.refusal { return end(GRPCStatus(.invalidArgument, refusal)) }
    guard let sidecar = service.current?.sidecar else {
      return end(GRPCStatus(.unavailable, "its sidecar is not running"))
    }
    guard service.member.hasLeader() else { return end(GRPCStatus(.unavailable, "it has no leader")) }
    let loop = call.eventLoop
    let bound = NIOLoopBound(call, eventLoop: loop)
    let attachment = Attachment(
      hello, credentials: credentials, to: sidecar, among: service.attachments, logger: service.logger
    ) { message in
      loop.execute { bound.value.send(ByteBuffer(bytes: message.encoded())) }
    }
    let ticket = service.open(
      AttachmentService.Session(sidecar: hello.name, commonName: call.peerCommonName, isTemporary: hello.isTemporary))
    open = (attachment, ticket)
    let role = CallerRole(commonName: call.peerCommonName)
    attachment.begin(ticket: ticket, mayReport: role?.kind != .engine, mayEvict: EvictionRight(of: role))
    tellOfCluster(attachment)
  }

  private var credentials: Attachment.Credentials {
    var credentials = Attachment.Credentials()
    guard let name = call.peerCommonName else { return credentials }
    credentials.holder = CertificateRole.holder(in: name)
    credentials.role = CertificateRole(commonName: name)?.rawValue
    credentials.certificate = service.member.certificate(name)
    return credentials
  }

  private func tellOfCluster(_ attachment: Attachment) {
    attachment.tell(members: service.member.clientURLs(), revocations: service.member.revocations())
  }

  private func scheduleBeat() {
    let interval = TimeAmount.milliseconds(AttachmentProtocol.beatMilliseconds)
    beats = call.eventLoop.assumeIsolated().scheduleTask(in: interval) { self.beat() }
  }

  private func beat() {
    // On a slow link, the sidecar's answers wait behind the data of its other calls.
    if open != nil, call.connectionReceivedBytes > receivedBytes { heardAt = call.eventLoop.now }
    receivedBytes = call.connectionReceivedBytes
    let isSilent = call.eventLoop.now - heardAt > .milliseconds(AttachmentProtocol.abandonMilliseconds)
    if isSilent || call.pendingBytes > Self.maxPendingBytes {
      return end(GRPCStatus(.unavailable, "the sidecar does not answer"))
    }
    if let attachment = open?.attachment {
      if let refusal = refusal() { return end(refusal) }
      guard service.current != nil else { return end(GRPCStatus(.unavailable, "it is stopping")) }
      let hasLeader = service.member.hasLeader()
      leaderlessMilliseconds = hasLeader ? 0 : leaderlessMilliseconds + AttachmentProtocol.beatMilliseconds
      // A sidecar that receives much other data does not notice that the beats are missing.
      guard leaderlessMilliseconds < AttachmentProtocol.silenceMilliseconds else {
        return end(GRPCStatus(.unavailable, "it has no leader"))
      }
      if hasLeader {
        attachment.beat()
        tellOfCluster(attachment)
      }
    }
    scheduleBeat()
  }

  private func end(_ status: GRPCStatus) {
    call.finish(status)
    cancelled()
  }

  func halfClosed() { end(.ok) }

  func cancelled() {
    beats?.cancel()
    guard let (attachment, ticket) = open.take() else { return }
    attachment.end()
    service.close(ticket: ticket)
  }
}

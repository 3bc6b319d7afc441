import AttachedSidecars
import AttachmentCore
import CommandSupport
import EtcdClient
import Glibc
import HostSupport
import LeaseholdNodeAccess
import LeaseholdServiceSupport
import LeaseholdSettings
import Logging
import NIOCore
import NIOPosix
import PKI
import SidecarCore
import SidecarServer
import Wire

extension SidecarCalls {
  /// A certificate with a role may use the members' client port only as an attached sidecar, so the command becomes a
  /// temporary one. Nil for a certificate without a role, and for a cluster that has no sidecar to attach to.
  static func attachedForRole(
    _ settings: ClusterAccessSettings, _ notice: OutageNotice
  ) async throws -> SidecarCalls? {
    // The client of etcd says what is wrong with a file that cannot be read.
    guard let path = settings.certificateFile, let certificate = try? Certificate.load(path).first,
      CertificateRole(commonName: certificate.commonName) != nil
    else { return nil }
    let logger = Logger(label: "command") { _ in SwiftLogNoOpLogHandler() }
    var hello = Uplink.Hello(name: Uplink.Hello.prefixOfCommands + "\(getpid())", prefix: StoreLayout().prefix)
    hello.isTemporary = true
    let sidecar = AttachedSidecar(hello, clock: .system, logger: logger)
    let eventLoop = MultiThreadedEventLoopGroup.singleton.any()
    let configuration = try settings.clientConfiguration
    let dialer = MemberDialer(configuration, logger: logger) { nil }
    let known = KnownMembers(configured: configuration.endpoints.map(\.description))
    let link = NIOLoopBoundBox.makeBoxSendingValue(
      MemberLink(sidecar, known: known, on: eventLoop, logger: logger) {
        dialer.dial($0, on: eventLoop, changed: $1)
      }, eventLoop: eventLoop)
    let shown = settings.endpoints.joined(separator: ",")
    let complaint = Task {
      try await Task.sleep(for: OutageNotice.silence)
      notice.fail("no member answers at \(shown)")
    }
    defer { complaint.cancel() }
    switch await firstAnswer(of: link, within: .milliseconds(settings.requestTimeoutMilliseconds)) {
    case .refused(let reasons)?:
      throw CommandFailure("the cluster does not let this certificate in (\(reasons))", code: .notPermitted)
    case .nothingToAttachTo?:
      eventLoop.execute { link.value.stop() }
      return nil
    // The link goes on trying, and each request says why it fails.
    case .attached?, nil: break
    }
    let api = AttachedAPI(sidecar, link: link, webhook: LogWebhook(sidecar))
    return SidecarCalls(shown: shown) { request in
      let target = request.path.split(separator: "?", maxSplits: 1).map(String.init)
      let response = await api.answer(
        to: HTTPRequest(
          method: request.method.rawValue, path: target[0], query: target.dropFirst().first ?? "",
          headers: request.headers, body: ByteBuffer(bytes: request.body)))
      return SidecarClient.Answer(
        status: response.status, body: String(buffer: response.body), headers: response.headers)
    }
  }

  private static func firstAnswer(of link: NIOLoopBoundBox<MemberLink>, within time: TimeAmount) async
    -> MemberLink.Start?
  {
    let (answers, answer) = AsyncStream<MemberLink.Start>.makeStream()
    link.eventLoop.execute { link.value.start { answer.yield($0) } }
    link.eventLoop.scheduleTask(in: time) { answer.finish() }
    for await start in answers { return start }
    return nil
  }
}

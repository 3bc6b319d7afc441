import AttachedSidecars
import AttachmentCore
import NIOCore
import Primitives
import Wire

/// One connection of an attached sidecar to one member, from dialling to the end of its session.
final class SessionAttempt: GRPCCallReceiver {
  struct Failure {
    enum Kind {
      case unreachable
      /// It is etcd, or a member without a sidecar below this prefix.
      case noSidecar
      /// The member has a sidecar, but cannot serve now.
      case notNow
      /// The member does not let this sidecar in.
      case refused
    }

    var kind: Kind
    var reason: String
  }

  var onWelcome: ((GRPCClientConnection, _ ticket: String, _ member: String) -> Void)?
  /// Gets the time of the member's last beat too.
  var onEnd: ((Failure, NIODeadline) -> Void)?
  private let sidecar: AttachedSidecar
  private let eventLoop: any EventLoop
  private var connection: GRPCClientConnection?
  private var send: AttachedSidecar.Send?
  private var silence: SilenceTimer?
  private var welcomeLimit: Scheduled<Void>?
  private var heardAt: NIODeadline
  /// The connection's count at the last beat.
  private var bytesAtBeat = 0
  /// With less data than this since the last beat, the next one cannot be waiting behind data.
  private static let minBacklogBytes = 8 * 1_024
  /// When `silence` expires.
  private var dueAt: NIODeadline
  /// How often the event loop has been given time to read, since the member was last heard.
  private var graceCount = 0
  private static let graceMilliseconds: Int64 = 50
  /// A sidecar that is always late must still leave a silent member.
  private static let maxGraceCount = 5

  init(_ sidecar: AttachedSidecar, on eventLoop: any EventLoop) {
    self.sidecar = sidecar
    self.eventLoop = eventLoop
    heardAt = eventLoop.now
    dueAt = eventLoop.now
  }

  func begin(_ dial: (@escaping (MemberConnectionChange) -> Void) -> GRPCClientConnection) {
    connection = dial { [self] change in
      switch change {
      case .ready(let metadata): open(metadata)
      case .refused(let reason): end(.refused, reason)
      case .closed(let reason): end(.unreachable, reason)
      }
    }
  }

  /// Ends the attempt unless the member has welcomed the sidecar within this time.
  func limit(to time: TimeAmount) {
    welcomeLimit = eventLoop.assumeIsolated().scheduleTask(in: time) { self.end(.unreachable, "it does not answer") }
  }

  /// Ends the session and all other calls to the member, without a report.
  func close() {
    onEnd = nil
    onWelcome = nil
    send = nil
    silence = nil
    welcomeLimit?.cancel()
    connection.take()?.close("the session has ended")
  }

  private func open(_ metadata: [(name: String, value: String)]) {
    guard let call = connection?.start(AttachmentProtocol.session, metadata: metadata, receiver: self) else { return }
    let bound = NIOLoopBound(call, eventLoop: eventLoop)
    send = { [eventLoop] message in eventLoop.execute { bound.value.send(ByteBuffer(bytes: message.encoded())) } }
    send?(.hello(sidecar.hello))
    silence = SilenceTimer(on: eventLoop) { [self] in missBeat() }
    if silence == nil { return end(.unreachable, "this process has too many open files") }
    expectBeat()
  }

  private func expectBeat() {
    heardAt = eventLoop.now
    bytesAtBeat = connection?.receivedBytes ?? 0
    graceCount = 0
    awaitBeat(milliseconds: AttachmentProtocol.silenceMilliseconds)
  }

  private func awaitBeat(milliseconds: Int64) {
    dueAt = eventLoop.now + .milliseconds(milliseconds)
    silence?.restart(milliseconds: milliseconds)
  }

  /// On a slow link, a beat waits behind the data of other calls. The session goes on for as long as that data arrives.
  private func missBeat() {
    guard let connection else { return }
    let lateMilliseconds = (eventLoop.now - dueAt).nanoseconds / 1_000_000
    // A beat may have been read while this call waited for the event loop.
    guard lateMilliseconds >= 0 else { return awaitBeat(milliseconds: -lateMilliseconds) }
    let quietMilliseconds = (eventLoop.now - connection.lastRead).nanoseconds / 1_000_000
    let hasBacklog = connection.receivedBytes - bytesAtBeat >= Self.minBacklogBytes
    guard hasBacklog, quietMilliseconds < AttachmentProtocol.silenceMilliseconds else {
      return endAfterGrace(lateMilliseconds: lateMilliseconds)
    }
    heardAt = connection.lastRead
    graceCount = 0
    awaitBeat(milliseconds: AttachmentProtocol.silenceMilliseconds - quietMilliseconds)
    // The member waits for the answer to its beat.
    send?(.beat([]))
  }

  /// If this process has stood still, the beat may wait unread in the socket. So the event loop gets time to read,
  /// and gets it again if it was held up during that time.
  private func endAfterGrace(lateMilliseconds: Int64) {
    let mayHaveUnreadBeat = graceCount == 0 || lateMilliseconds > Self.graceMilliseconds
    guard mayHaveUnreadBeat, graceCount < Self.maxGraceCount else {
      return end(.notNow, "it does not answer, or has no leader")
    }
    graceCount += 1
    awaitBeat(milliseconds: Self.graceMilliseconds)
  }

  func received(_ bytes: ByteBuffer) {
    let message: Downlink?
    do { message = try Downlink(decoding: Array(bytes.readableBytesView)) } catch {
      return end(.notNow, "its message cannot be read: \(error)")
    }
    guard let message, let send, let connection else { return }
    sidecar.take(message, answeringBy: send)
    switch message {
    case .beat: expectBeat()
    case .welcome(let member, let ticket):
      welcomeLimit?.cancel()
      onWelcome?(connection, ticket, member)
    case .rules, .outcomes, .forget, .members, .revocations: break
    }
  }

  func ended(_ end: GRPCCallEnd) {
    let message = end.status.message
    guard end.reach == .answered else { return self.end(.unreachable, message) }
    switch end.status.code {
    case .unimplemented:
      let guess = "it is etcd, or it has no cache"
      self.end(.noSidecar, message.hasPrefix("unknown") ? guess : message)
    case .permissionDenied, .unauthenticated, .invalidArgument: self.end(.refused, message)
    default: self.end(.notNow, message)
    }
  }

  private func end(_ kind: Failure.Kind, _ reason: String) {
    onEnd.take()?(Failure(kind: kind, reason: reason), heardAt)
    close()
  }
}

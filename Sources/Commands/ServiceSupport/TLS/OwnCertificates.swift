import HostSupport
import InsightCore
import LeaseholdSettings
import PKI
import Synchronization

/// What the certificate files of an attached sidecar say, for callers that cannot wait for the disk.
package final class OwnCertificates: Sendable {
  private static let pollMilliseconds: Int64 = 1_000
  /// A machine may have many idle sidecars, so the kernel takes over at once.
  private static let quietPolls = 1

  private let files: CertificateFiles
  private let clientFile: String?
  private let certificates = Mutex<[Checkup.Certificate]>([])
  private let isForClients: Atomic<Bool> = Atomic(true)

  package init(_ settings: SidecarSettings) {
    files = CertificateFiles(settings)
    clientFile = settings.cluster.certificateFile
  }

  package var current: [Checkup.Certificate] { certificates.withLock { $0 } }

  /// Why no member lets this sidecar in; nil if its certificate is not known to be the cause.
  package func fault(isRefused: Bool) -> String? {
    guard let own = current.first(where: { $0.file == clientFile }), own.problem == nil else { return nil }
    let client = ClientCertificate(
      path: own.file, notBefore: own.beginsMilliseconds / 1_000, notAfter: own.endsMilliseconds / 1_000,
      isForClients: isForClients.load(ordering: .relaxed))
    return client.fault(isRefused: isRefused)
  }

  @discardableResult
  package func read() async -> [Checkup.Certificate] {
    let found = await files.read()
    if let clientFile {
      // A file that cannot be read has its `problem` in `found`.
      let leaf: Certificate? = await BlockingThreads.run { try? Certificate.load(clientFile).first }
      isForClients.store(leaf?.isForClients ?? true, ordering: .relaxed)
    }
    certificates.withLock { $0 = found }
    return found
  }

  /// Reads the files when they change, until the task is cancelled.
  package func follow() async {
    guard !files.paths.isEmpty else { return }
    let poll = FilePoll(files.paths, intervalMilliseconds: Self.pollMilliseconds, quietPolls: Self.quietPolls)
    // A pause fails only when the task is cancelled.
    while (try? await poll.pause()) != nil { await read() }
  }
}

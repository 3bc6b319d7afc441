import InsightCore
import NIOPosix
import PKI
import Settings

/// The certificates that a process uses, for `leasehold doctor`. They are read again for each request, because the
/// files may change.
struct CertificateFiles: Sendable {
  private struct File: Sendable {
    var path: String
    var use: String
    /// The last certificate to expire counts for a bundle of authorities, the first one for a chain.
    var isBundle: Bool
  }

  private var files: [File] = []

  init() {}

  /// The certificates of a node and its sidecar.
  init(_ settings: NodeSettings) {
    add(settings.clientTLS?.certificateFile, "certificate of the client port")
    add(authorities: settings.clientTLS?.trustedCAFile, "CA of the clients' certificates")
    let peers = settings.cluster.peerTLS
    add(peers?.certificateFile, "certificate of the peer port")
    add(peers?.dialling?.certificateFile, "shown to other members")
    add(authorities: peers?.trustedCAFile, "CA of the members' certificates")
    if let sidecar = settings.sidecar { add(sidecar.access) }
  }

  /// The certificates of a sidecar on an external cluster.
  init(_ settings: SidecarSettings) {
    add(settings.cluster.certificateFile, "shown to the cluster")
    add(authorities: settings.cluster.authoritiesFile, "CA of the cluster's certificates")
    add(settings.sidecar.access)
  }

  private mutating func add(_ access: NodeSettings.Sidecar.Access) {
    add(access.certificateFile, "certificate of the sidecar's API")
    add(authorities: access.trustedCAFile, "CA of the client certificates for the sidecar's API")
  }

  mutating func add(_ path: String?, _ use: String) { add(path, use, isBundle: false) }
  mutating func add(authorities path: String?, _ use: String) { add(path, use, isBundle: true) }

  private mutating func add(_ path: String?, _ use: String, isBundle: Bool) {
    guard let path, !files.contains(where: { $0.path == path }) else { return }
    files.append(File(path: path, use: use, isBundle: isBundle))
  }

  /// Reads the files on the thread pool, since that blocks.
  func read() async -> [Checkup.Certificate] {
    do { return try await NIOThreadPool.singleton.runIfActive { files.map(Self.describe) } } catch {
      // The thread pool is shut down, so the process is ending.
      return []
    }
  }

  private static func describe(_ file: File) -> Checkup.Certificate {
    var result = Checkup.Certificate(file: file.path, use: file.use)
    do throws(PKIError) {
      let all = try Certificate.load(file.path)
      let ends = all.map(\.notAfter)
      guard let end = file.isBundle ? ends.max() : ends.min(), let decisive = all.first(where: { $0.notAfter == end })
      else { preconditionFailure("a file without a certificate is an error") }
      result.beginsMilliseconds = decisive.notBefore * 1_000
      result.endsMilliseconds = end * 1_000
    } catch {
      result.problem = error.description
    }
    return result
  }
}

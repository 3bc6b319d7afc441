import InsightCore
import LeaseholdSettings
import NIOPosix
import PKI
import Wire

/// The certificates and revocation lists that a process uses, for `leasehold doctor`. A certificate counts as
/// it is loaded. Authorities and lists are read again for each request.
package struct CertificateFiles: Sendable {
  private struct File: Sendable {
    var path: String
    var use: String
    /// The last certificate to expire counts for a bundle of authorities, the first one for a chain.
    var isBundle: Bool
    /// The key of a certificate that is loaded only when a connection is dialled.
    var diallingKey: String?
  }

  private var files: [File] = []
  private var lists: [Checkup.RevocationFile] = []
  private var members: MemberFiles?

  var paths: [String] { files.map(\.path) + files.compactMap(\.diallingKey) }

  package init() {}

  /// The certificates of a node and its sidecar.
  package init(_ settings: NodeSettings) {
    members = MemberFiles(of: settings)
    add(settings.clientTLS?.certificateFile, "certificate of the client port")
    add(authorities: settings.clientTLS?.trustedCAFile, "CA of the clients' certificates")
    let peers = settings.cluster.peerTLS
    add(peers?.certificateFile, "certificate of the peer port")
    add(peers?.dialling?.certificateFile, "shown to other members")
    add(authorities: peers?.trustedCAFile, "CA of the members' certificates")
    if let tls = settings.clientTLS { add(list: tls.revocationListFile, "clients", tls.revocationCheck) }
    if let peers { add(list: peers.revocationListFile, "members", peers.revocationCheck) }
    if let sidecar = settings.sidecar { add(sidecar.access) }
  }

  /// The certificates of a sidecar on an external cluster.
  package init(_ settings: SidecarSettings) {
    if let path = settings.cluster.certificateFile {
      files.append(
        File(path: path, use: "shown to the cluster", isBundle: false, diallingKey: settings.cluster.keyFile))
    }
    add(authorities: settings.cluster.authoritiesFile, "CA of the cluster's certificates")
    add(settings.sidecar.access)
  }

  private mutating func add(_ access: NodeSettings.Sidecar.Access) {
    add(access.certificateFile, "certificate of the sidecar's API")
    add(authorities: access.trustedCAFile, "CA of the client certificates for the sidecar's API")
    add(list: access.revocationListFile, "the sidecar's API", access.revocationCheck)
  }

  private mutating func add(list path: String?, _ use: String, _ check: NodeSettings.RevocationCheck) {
    guard let path, !lists.contains(where: { $0.file == path }) else { return }
    lists.append(Checkup.RevocationFile(file: path, use: use, isStrict: check == .strict))
  }

  package mutating func add(_ path: String?, _ use: String) { add(path, use, isBundle: false) }
  package mutating func add(authorities path: String?, _ use: String) { add(path, use, isBundle: true) }

  private mutating func add(_ path: String?, _ use: String, isBundle: Bool) {
    guard let path, !files.contains(where: { $0.path == path }) else { return }
    files.append(File(path: path, use: use, isBundle: isBundle))
  }

  /// Reads the files on the thread pool, since that blocks.
  package func read() async -> [Checkup.Certificate] {
    do { return try await NIOThreadPool.singleton.runIfActive { describeAll() } } catch {
      // The thread pool is shut down, so the process is ending.
      return []
    }
  }

  package func readRevocations() async -> [Checkup.RevocationFile] {
    guard !lists.isEmpty else { return [] }
    do { return try await NIOThreadPool.singleton.runIfActive { lists.map(Self.completed) } } catch {
      // The thread pool is shut down, so the process is ending.
      return []
    }
  }

  private static func completed(_ file: Checkup.RevocationFile) -> Checkup.RevocationFile {
    var result = file
    do throws(PKIError) {
      let all = try RevocationList.load(file.file)
      result.signedMilliseconds = (all.map(\.lastUpdate).max() ?? 0) * 1_000
      result.endsMilliseconds = all.compactMap(\.nextUpdate).min().map { $0 * 1_000 }
      result.entries = Int64(all.map(\.count).reduce(0, +))
    } catch {
      result.problem = error.description
    }
    return result
  }

  private func describeAll() -> [Checkup.Certificate] {
    // A file that cannot be read has a problem of its own.
    let refusals: [MemberFiles.Refusal] = (try? members?.refusals()) ?? []
    return files.flatMap { file in Self.describe(file, refusal: refusals.first { $0.file == file.path }) }
  }

  /// A refused change is a second item, with a `problem`. So is a certificate that the other members would refuse.
  private static func describe(_ file: File, refusal: MemberFiles.Refusal?) -> [Checkup.Certificate] {
    // A connection may last for longer than its certificate. The outcome is that of the next one.
    if let key = file.diallingKey { _ = try? ClientTLSFiles.identity(certificatePath: file.path, keyPath: key) }
    var refused = Checkup.Certificate(file: file.path, use: file.use)
    var validities: [(notBefore: Int64, notAfter: Int64)]
    do throws(PKIError) { validities = try Certificate.load(file.path).map { ($0.notBefore, $0.notAfter) } } catch {
      refused.problem = error.description
      return [refused]
    }
    if !file.isBundle, let standing = CertificatesInUse.standing(of: file.path) {
      validities = standing.validities
      refused.problem = standing.refusal
    }
    if let refusal { refused.problem = refusal.problem }
    validities.sort { $0.notAfter < $1.notAfter }
    guard let decisive = file.isBundle ? validities.last : validities.first else { return [refused] }
    var loaded = Checkup.Certificate(file: file.path, use: file.use)
    loaded.beginsMilliseconds = beginning(of: validities, isBundle: file.isBundle, usually: decisive.notBefore) * 1_000
    loaded.endsMilliseconds = decisive.notAfter * 1_000
    return refused.problem == nil ? [loaded] : [loaded, refused]
  }

  /// A chain can be used when all of its certificates have begun. A bundle needs one valid authority, and may contain
  /// the next one ahead of its time.
  private static func beginning(of validities: [(notBefore: Int64, notAfter: Int64)], isBundle: Bool, usually: Int64)
    -> Int64
  {
    let now = currentUnixSeconds()
    let beginnings = validities.filter { $0.notAfter > now }.map(\.notBefore)
    if isBundle { return usually > now ? beginnings.min() ?? usually : usually }
    return beginnings.filter { $0 > now }.max() ?? usually
  }
}

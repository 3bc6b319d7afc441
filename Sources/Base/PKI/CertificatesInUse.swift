import Synchronization

/// Loads the certificates of this process's connections, and remembers the outcome for each file. A process keeps its
/// former certificate when a new one cannot be used, so the file alone does not tell what is in use.
package enum CertificatesInUse {
  package struct Standing: Sendable {
    /// The validity of each certificate that was loaded last, in seconds since 1970.
    package var validities: [(notBefore: Int64, notAfter: Int64)] = []
    /// Why the last attempt has failed; nil if it has succeeded.
    package var refusal: String?
  }

  private static let standings = Mutex<[String: Standing]>([:])

  /// Nil if this process has never tried to load the file.
  package static func standing(of path: String) -> Standing? { standings.withLock { $0[path] } }

  /// `use` hands the pair to its connections.
  package static func load<Used>(
    certificatePath: String, keyPath: String, use: (CertifiedKey) throws -> Used
  ) throws(PKIError) -> Used {
    do {
      let pair = try CertifiedKey.load(certificatePath: certificatePath, keyPath: keyPath)
      let used = try use(pair)
      note(try Certificate.parse(pem: pair.chainPEM, source: certificatePath), from: certificatePath)
      return used
    } catch {
      standings.withLock { $0[certificatePath, default: Standing()].refusal = "\(error)" }
      throw error as? PKIError ?? .malformed(source: certificatePath, reason: "\(error)")
    }
  }

  private static func note(_ certificates: [Certificate], from path: String) {
    let standing = Standing(validities: certificates.map { ($0.notBefore, $0.notAfter) })
    standings.withLock { $0[path] = standing }
  }
}

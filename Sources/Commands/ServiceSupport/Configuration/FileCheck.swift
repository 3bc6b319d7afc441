import CacheSidecar
import LeaseholdSettings
import PKI
import SidecarServer

/// Reads the files that a configuration names, to find out whether a service could use them.
struct FileCheck {
  /// One line for each file that cannot be used. It names the setting.
  private(set) var faults: [String] = []

  /// - Parameter settings: the names of the settings that name the files.
  mutating func file(_ settings: String..., read: () throws -> Void) {
    do { try read() } catch { faults.append("\(settings.map { "--\($0)" }.joined(separator: ", ")): \(error)") }
  }

  /// - Parameter look: throws an error that names the setting.
  mutating func note(_ look: () throws -> Void) {
    do { try look() } catch { faults.append("\(error)") }
  }

  /// A certificate with its key.
  mutating func pair(_ certificate: String, _ key: String, _ certificateSetting: String, _ keySetting: String) {
    let count = faults.count
    file(certificateSetting) { _ = try Certificate.load(certificate) }
    file(keySetting) { _ = try PrivateKey.load(key) }
    guard faults.count == count else { return }
    file(certificateSetting, keySetting) { _ = try CertifiedKey.load(certificatePath: certificate, keyPath: key) }
  }

  mutating func authorities(_ path: String?, _ setting: String) {
    if let path { file(setting) { _ = try Certificate.load(path) } }
  }

  mutating func revocations(_ path: String?, _ setting: String) {
    if let path { file(setting) { _ = try RevocationList.load(path) } }
  }

  /// The files of the sidecar's API.
  mutating func access(_ access: NodeSettings.Sidecar.Access) {
    if let certificate = access.certificateFile, let key = access.keyFile {
      pair(certificate, key, "sidecar-cert-file", "sidecar-key-file")
    }
    authorities(access.trustedCAFile, "sidecar-trusted-ca-file")
    revocations(access.revocationListFile, "sidecar-crl-file")
    if let tokens = access.tokenFile { file("sidecar-token-file") { _ = try BearerTokens(path: tokens) } }
  }
}

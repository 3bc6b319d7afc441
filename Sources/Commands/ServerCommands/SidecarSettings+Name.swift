import HostSupport
import LeaseholdSettings
import Primitives

extension SidecarSettings {
  /// In place of the default, a name that lasts, and that no other sidecar has: one that shared it would hide this sidecar's
  /// absence. Containers and cloned machines may have the same host name.
  static func uniqueName(_ given: String, dataDirectory: String) -> String {
    guard given == defaultName else { return given }
    let machine = (try? WholeFile.text("/etc/machine-id", maxBytes: Limits.maxConfigFileBytes)) ?? ""
    let mark = CRC32C.checksum(Array((machine + resolvedPath(dataDirectory)).utf8))
    return "\(machineName())-\(String(mark, radix: 16))"
  }
}

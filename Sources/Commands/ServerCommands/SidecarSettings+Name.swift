import CFolders
import Glibc
import HostSupport
import LeaseholdSettings
import Primitives

extension SidecarSettings {
  /// In place of the default, a name that lasts, and that no other sidecar has: one that shared it would hide this sidecar's
  /// absence. Containers and cloned machines may have the same host name.
  static func uniqueName(_ given: String, dataDirectory: String, isTemporary: Bool = false) -> String {
    guard given == defaultName else { return given }
    let machine = (try? WholeFile.text("/etc/machine-id", maxBytes: Limits.maxConfigFileBytes)) ?? ""
    let instance: String = isTemporary ? Self.instance(of: dataDirectory) : ""
    let mark = CRC32C.checksum(Array((machine + resolvedPath(dataDirectory) + instance).utf8))
    return "\(machineName())-\(String(mark, radix: 16))"
  }

  /// What a clone of a runner cannot have: this boot, and the folder itself. It is random if the system does not tell.
  private static func instance(of folder: String) -> String {
    let boot: String? = try? WholeFile.text("/proc/sys/kernel/random/boot_id", maxBytes: Limits.maxConfigFileBytes)
    var status: stat = stat()
    guard let boot, stat(folder, &status) == 0 else { return String(UInt64.random(in: 0 ... .max)) }
    return "\(boot) \(status.st_dev) \(status.st_ino) \(leasehold_birth(folder))"
  }
}

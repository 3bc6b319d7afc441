import AdapterCore
import Glibc
import HostSupport

/// Reads AWS' shared files.
enum BucketFiles {
  private static let maxBytes = 1 << 20

  /// - Parameter endpoint: the user's choice; nil for what the variables and files say.
  static func access(environment: [String: String], endpoint: String?) throws(BucketFault) -> BucketAccess {
    try BucketAccess(
      environment: environment,
      credentials: profiles(environment, "AWS_SHARED_CREDENTIALS_FILE", "credentials"),
      config: profiles(environment, "AWS_CONFIG_FILE", "config"), endpoint: endpoint)
  }

  /// A file may be missing, as for AWS' own tools.
  private static func profiles(
    _ environment: [String: String], _ variable: String, _ name: String
  ) throws(BucketFault) -> SharedProfiles {
    let home = environment["HOME"] ?? ""
    let path: String
    let isNamed: Bool
    if let named = environment[variable], !named.isEmpty {
      path = named.hasPrefix("~/") ? home + named.dropFirst() : named
      isNamed = true
    } else {
      guard !home.isEmpty else { return SharedProfiles() }
      path = "\(home)/.aws/\(name)"
      isNamed = false
    }
    switch WholeFile.read(path, maxBytes: maxBytes) {
    case .success(let content): return try SharedProfiles(parsing: content, path: path)
    case .failure(let failure):
      if failure.isAbsent { return SharedProfiles() }
      throw .settings((isNamed ? "\(variable): " : "") + "\(path): \(failure.reason)")
    }
  }
}

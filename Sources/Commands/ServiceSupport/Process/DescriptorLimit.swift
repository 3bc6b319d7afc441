import Glibc

/// The system's limit of open files for this process.
package enum DescriptorLimit {
  /// Descriptors that are reserved for the log, the state and the peers. The number is etcd's.
  private static let reserved = 150

  /// The number of client connections that leaves enough descriptors for the node. If the limit is low, it is half of
  /// it.
  package static var connections: Int {
    var limit = rlimit()
    guard getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit) == 0 else { return .max }
    let all = Int(clamping: limit.rlim_cur)
    return max(all - reserved, all / 2)
  }
}

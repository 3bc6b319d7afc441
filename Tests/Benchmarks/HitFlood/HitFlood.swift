import Glibc
import LeaseholdClient

/// `hit-flood SOCKET COUNT` hits that many different keys. After each tenth, it prints its peak of memory in KiB.
@main struct HitFlood: BlobStore {
  private static let steps = 10

  static func main() async throws {
    guard CommandLine.arguments.count == 3, let count = Int(CommandLine.arguments[2]) else {
      print("usage: hit-flood SOCKET COUNT")
      exit(64)
    }
    let cache = LeasedCache("blobs", at: .socket(CommandLine.arguments[1]), store: HitFlood())
    // The loop never leaves the main actor, so a task of that actor would not start.
    let service = Task.detached { try await cache.run() }
    for step in 0..<steps {
      for number in 0..<count / steps { cache.hit("cas/e3b0c44298fc1c149afbf4c8996fb924/\(step)/\(number)") }
      var usage = rusage()
      getrusage(RUSAGE_SELF.rawValue, &usage)
      print(usage.ru_maxrss)
    }
    service.cancel()
    try await service.value
  }

  func forEachBlob(_ visit: @Sendable (StoredBlob) async throws -> Void) {}
  func blob(forKey key: String) -> StoredBlob? { nil }
  func deleteBlob(forKey key: String) {}
}

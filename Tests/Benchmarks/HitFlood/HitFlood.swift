import Glibc
import LeaseholdClient

/// `hit-flood SOCKET COUNT` hits that many different keys. After each tenth, it prints its peak of memory in KiB.
///
/// With `slow-store`, it keeps that many blobs in a `SlowStore` instead, until it is stopped. With `lines`, it is `LineCalls`.
@main struct HitFlood: BlobStore {
  private static let steps = 10

  static func main() async throws {
    let hasSlowStore = CommandLine.arguments.dropFirst(3) == ["slow-store"]
    let readsLines = CommandLine.arguments.dropFirst(3) == ["lines"]
    guard CommandLine.arguments.count == 3 || hasSlowStore || readsLines, let count = Int(CommandLine.arguments[2])
    else {
      print("usage: hit-flood SOCKET COUNT [slow-store | lines]")
      exit(64)
    }
    let address = SidecarAddress.socket(CommandLine.arguments[1])
    if readsLines { return try await LineCalls.run(at: address) }
    if hasSlowStore { return try await LeasedCache("blobs", at: address, store: SlowStore(count: count)).run() }
    let cache = LeasedCache("blobs", at: address, store: HitFlood())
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

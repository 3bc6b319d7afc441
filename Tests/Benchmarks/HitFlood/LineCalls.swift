import FoundationEssentials
import Glibc
import LeaseholdClient

/// Makes the calls that each line of the input names: `hit KEY…`, `upload KEY…` or `cancel ID…`. It answers with an empty line.
struct LineCalls: BlobStore {
  static func run(at address: SidecarAddress) async throws {
    let cache = LeasedCache("blobs", at: address, store: LineCalls())
    let pipelines = PipelineClient(at: address)
    let service = Task.detached { try await cache.run() }
    while let words = readLine()?.split(separator: " ").map(String.init) {
      for name in words.dropFirst() {
        switch words[0] {
        case "hit": cache.hit(name)
        case "upload": try await cache.upload(name) {}
        default: try await pipelines.cancel(name)
        }
      }
      guard write(STDOUT_FILENO, "\n", 1) == 1 else { break }
    }
    service.cancel()
    try await service.value
  }

  func forEachBlob(_ visit: @Sendable (StoredBlob) async throws -> Void) {}
  func blob(forKey key: String) -> StoredBlob? { StoredBlob(key: key, size: 1, written: .distantPast) }
  func deleteBlob(forKey key: String) {}
}

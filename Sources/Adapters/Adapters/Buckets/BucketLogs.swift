import AdapterCore
import Primitives

/// The server access logs of a cache's bucket, in the bucket to which the store delivers them.
package struct BucketLogs: Sendable {
  /// The logs that are read at the same time.
  private static let batchLogs = 16
  private static let partBytes: Int64 = 4 << 20

  let client: BucketClient
  private let cache: BucketPlace

  package init(_ client: BucketClient, of cache: BucketPlace) throws(BucketFault) {
    let place = client.place
    guard
      place.bucket != cache.bucket || !(place.prefix.hasPrefix(cache.prefix) || cache.prefix.hasPrefix(place.prefix))
    else {
      throw .settings(
        "--access-log \(place) overlaps with the cache \(cache): let the store deliver its logs to another bucket")
    }
    (self.client, self.cache) = (client, cache)
  }

  /// Lists the logs, and returns those that `choose` picks from each page in batches, the newest first.
  package func list(after: Bytes? = nil, choose: ([StoredObject]) -> [StoredObject]) async throws(BucketFailure)
    -> [[StoredObject]]
  {
    var (logs, continuation): ([StoredObject], String?) = ([], nil)
    repeat {
      let page = try await client.page(after: after, continuation: continuation)
      logs += choose(page.objects)
      continuation = page.continuation
    } while continuation != nil
    logs.sort { $0.modifiedAtMilliseconds > $1.modifiedAtMilliseconds }
    return stride(from: 0, to: logs.count, by: Self.batchLogs).map { Array(logs[$0...].prefix(Self.batchLogs)) }
  }

  package func read(_ batch: [StoredObject]) async throws -> LogHarvest {
    try await withThrowingTaskGroup(of: LogHarvest.self) { group in
      for log in batch { group.addTask { try await read(log: log) } }
      var all = LogHarvest(of: cache)
      for try await harvest in group { all.add(harvest) }
      return all
    }
  }

  private func read(log: StoredObject) async throws -> LogHarvest {
    var harvest = LogHarvest(of: cache)
    for start in stride(from: 0, to: log.sizeBytes, by: Int64.Stride(Self.partBytes)) {
      let end = min(start + Self.partBytes, log.sizeBytes)
      // A lifecycle rule may have removed the log since the listing.
      guard let part = try await client.get(log.key, range: start..<end) else { break }
      harvest.read(Array(part.readableBytesView), of: log, in: client.place, isLast: end == log.sizeBytes)
    }
    return harvest
  }
}

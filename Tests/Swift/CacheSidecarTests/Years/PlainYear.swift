import CacheSidecar
import Primitives
import SidecarCore

/// A cache whose policy has only a TTL, beside a server that lists its blobs every hour.
final class PlainYear {
  private let site: YearSite
  private var blobs: Set<Bytes> = []

  init() async throws {
    site = try YearSite(.node, policy: "c:ttl=7d", followsLog: false, quotaBytes: nil, fault: nil)
    try await site.start()
  }

  func store(_ keys: Set<Bytes>) async throws {
    blobs.formUnion(keys)
    try await perform(.register(EntryRegistration(sizeBytes: YearModel.fileBytes)), for: keys)
  }

  /// A build reads these keys in the first hour of each day.
  func pass(days: Int, using keys: Set<Bytes>) async throws {
    for hour in 0..<days * 24 {
      if hour.isMultiple(of: 24) { try await perform(.hit, for: keys) }
      try await perform(.register(EntryRegistration(idleMilliseconds: 0)), for: blobs)
      await site.look()
      try await site.advance(milliseconds: YearModel.hour)
      await site.look()
      try await site.tend()
    }
  }

  func livingKeys() async throws -> Set<Bytes> {
    let answer = try await site.evictor.answer(.living(blobs.sorted()), about: site.evictor.caches["c"]!)
    return Set(answer.entries.map(\.key))
  }

  private func perform(_ request: EntryRequest, for keys: Set<Bytes>) async throws {
    let requests = keys.sorted().map { (key: $0, request: request) }
    for result in await site.evictor.perform(requests, in: site.evictor.caches["c"]!, hook: .batch) {
      _ = try result.get()
    }
  }
}

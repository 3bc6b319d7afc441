import CacheSidecar
import InsightCore
import Primitives
import SidecarCore
import SidecarServer
import TestSupport
import Testing
import Wire

/// The part of `/metrics` that each request measures.
@Suite struct CheckupMetricsTests {
  private let fixture: EntryFixture
  private let client: APIClient

  init() async throws {
    let policy = "ttl=1h,window=1s,jitter=0"
    fixture = try await EntryFixture("busy:\(policy)", "c:\(policy)")
    let checkup = CheckupAPI(fixture.sidecar, eventsPath: "events.sock", storePatience: patience) {
      var certificate = Checkup.Certificate(file: #"/etc/"node".crt"#, use: "the client port's")
      certificate.endsMilliseconds = 5_000
      return [certificate]
    }
    client = APIClient(router: fixture.sidecar.router(checkup: checkup))
  }

  private func value(_ sample: String) async throws -> String? {
    let text = try await client.send("GET", "/metrics").body
    return text.split(separator: "\n").first { $0.hasPrefix(sample + " ") }.map {
      String($0.dropFirst(sample.count + 1))
    }
  }

  @Test("The oldest eviction of a cache is found among many of other caches, until it is acknowledged")
  func oldestEviction() async throws {
    let sample = #"leasehold_evictions_oldest_seconds{cache="c"}"#
    #expect(try await value(sample) == "0")
    let busy = try #require(fixture.sidecar.caches["busy"])
    let keys = (0..<2_500).map { Bytes("\($0)") }
    for request in [EntryRequest.register(EntryRegistration(sizeBytes: 1)), .evict] {
      _ = await fixture.sidecar.perform(keys.map { ($0, request) }, in: busy, hook: .batch)
    }
    for key: Bytes in ["old", "young"] {
      _ = await fixture.register(key)
      _ = await fixture.evict(key)
      fixture.node.advance(milliseconds: 3_000)
    }
    #expect(try await value(sample) == "6")
    let first = try #require(
      try await fixture.journal().first { $0.item.eviction(sequence: $0.sequence)?.entry == fixture.entry("old") })
    _ = try await fixture.acknowledge(first.sequence, "old", isLast: true)
    #expect(try await value(sample) == "3")
    #expect(try await value(#"leasehold_cache_subscribers{cache="c"}"#) == "0")
  }

  @Test("A certificate's times are in seconds, and its path is quoted")
  func certificates() async throws {
    #expect(try await value(#"leasehold_certificate_not_after_seconds{file="/etc/\"node\".crt"}"#) == "5")
    #expect(try await value("leasehold_store_answers") == "1")
  }
}

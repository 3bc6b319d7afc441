import AdapterCore
import DeliveryCore
import FolderCore
import HostSupport
import Janitors
import Primitives
import References
import SidecarCore

/// Compares a bucket with its entries again and again: adopts unknown objects, forgets absent ones and corrects sizes.
struct BucketComparison {
  /// A failed comparison is repeated after this time.
  private static let retryMilliseconds: Int64 = 60_000
  /// An upload that takes longer has been given up.
  private static let uploadMilliseconds: Int64 = 86_400_000

  private let client: BucketClient
  private let layout: JanitorLayout
  private let index: IndexClient
  private let report: @Sendable (String) -> Void
  private var evidence = RootEvidence()
  private var reconciliation = Reconciliation()

  init(
    _ client: BucketClient, layout: JanitorLayout, index: IndexClient, report: @escaping @Sendable (String) -> Void
  ) {
    (self.client, self.layout, self.index, self.report) = (client, layout, index, report)
  }

  /// Runs until the task is cancelled.
  mutating func run(everyMilliseconds interval: Int64) async {
    var (due, census, complaint): (ContinuousClock.Instant, JanitorCensus?, String?) = (.now, nil, nil)
    while !Task.isCancelled {
      do {
        if .now >= due {
          due = .now + .milliseconds(min(interval, Self.retryMilliseconds))
          census = try await compare()
          due = .now + .milliseconds(interval)
          complaint = nil
        }
        // The sidecar forgets a result that is not repeated.
        if let census { try await index.answer(to: .census(census)) }
      } catch {
        if "\(error)" != complaint, !Task.isCancelled {
          report("the rescan of the bucket has to wait: \(error)")
        }
        complaint = "\(error)"
      }
      do { try await Task.sleep(for: .milliseconds(min(interval, JanitorReport.pauseMilliseconds))) } catch {
        return
      }
    }
  }

  /// Nil if nothing shows that this is the cache's place. Adopting would then delete other people's objects.
  private mutating func compare() async throws -> JanitorCensus? {
    defer { reconciliation = Reconciliation() }
    let living = try await readEntries()
    if evidence.state == .unknown, !living.isEmpty, try await !client.survey(living).found.isEmpty {
      evidence.foundFile(at: 0)
    }
    guard evidence.permitsAdoption(liveEntries: living.count) else {
      report(
        "nothing is adopted: no object of \(living.count) live entries is in \(client.place); check --s3 and --layout")
      return nil
    }
    var census = JanitorCensus(root: "s3://\(client.place.bucket)/\(client.place.prefix)")
    census.adopts = true
    var continuation: String?
    repeat {
      let page = try await client.page(continuation: continuation)
      try await tell(page.objects.compactMap { news(of: $0, &census) })
      continuation = page.continuation
    } while continuation != nil
    census.absent = try await forgetAbsent()
    census.unfinished = try await client.unfinishedUploads(begunBefore: wallMilliseconds() - Self.uploadMilliseconds)
    census.comparedAtMilliseconds = wallMilliseconds()
    if census.entries > census.known || census.absent > 0 {
      report("compared \(census.entries) objects: \(census.entries - census.known) adopted, \(census.absent) absent")
    }
    return census
  }

  /// Returns the objects of some live entries.
  private mutating func readEntries() async throws -> [Bytes] {
    var (after, living): (Bytes, [Bytes]) = (Bytes(), [])
    repeat {
      let page = try await index.answer(to: .entries(after: after))
      for entry in page.entries {
        guard let object = object(of: entry.key) else { continue }
        reconciliation.expect(entry, as: pathHash(object.array))
        if entry.isLive, living.count < RootEvidence.sampleCount { living.append(object) }
      }
      after = page.next
    } while !after.isEmpty
    return living
  }

  private mutating func news(of object: StoredObject, _ census: inout JanitorCensus) -> JanitorNews? {
    let entry = reconciliation.match(pathHash(object.key.array))
    let components = client.place.components(of: object.key)
    guard !layout.needsFileHeads, let key = layout.key(of: components, head: { [] }),
      entry != nil || (!ProgramFiles.all.contains(FolderPath(names: components)) && index.policy?.owns(key) == true)
    else { return nil }
    census.entries += 1
    census.bytes += object.sizeBytes
    if let entry {
      census.known += 1
      guard entry.isLive, entry.sizeBytes != object.sizeBytes else { return nil }
    }
    // A store does not record reads, so an unknown object counts as used now.
    return JanitorNews(key, .found, sizeBytes: object.sizeBytes)
  }

  /// Reports the entries that were live before the listing, and were not in it. The janitor keeps an object that has arrived
  /// since.
  private func forgetAbsent() async throws -> Int64 {
    guard reconciliation.hasMissing else { return 0 }
    var (after, count): (Bytes, Int64) = (Bytes(), 0)
    repeat {
      let page = try await index.answer(to: .entries(after: after))
      let absent = page.entries.filter {
        $0.isLive && object(of: $0.key).map { reconciliation.isMissing(pathHash($0.array)) } == true
      }
      try await tell(absent.map { JanitorNews($0.key, .absent) })
      count += Int64(absent.count)
      after = page.next
    } while !after.isEmpty
    return count
  }

  private func object(of key: Bytes) -> Bytes? {
    CarriedReferences.isCarrier(key) ? nil : try? layout.object(of: key, in: client.place)
  }

  private func tell(_ news: [JanitorNews]) async throws {
    for part in news.parts(of: JanitorRequest.maxKeys) { try await index.answer(to: .report(Array(part))) }
  }
}

extension BucketPlace {
  /// The parts of an object's key after the prefix.
  func components(of object: Bytes) -> [[UInt8]] {
    object.array.dropFirst(prefix.utf8.count).split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false)
      .map(Array.init)
  }
}

import AdapterCore
import CacheSidecar
import HostSupport
import LeaseholdAdapters
import Logging
import NIOCore
import PKI
import Primitives
import References
import ServerMetrics
import SidecarCore
import Synchronization

/// Reads what calls have told, and reports it to the sidecar. Nothing here is in the way of the calls.
final class CallReader: Sendable {
  /// Messages that have not been read yet. Above the limit, new ones are dropped and count as lost.
  private struct Inbox {
    var calls: [WitnessedCall] = []
    var byteCount = 0
    var lostCount = 0
  }

  /// A listing that is to be read, with the headers of the call that has led to it.
  private struct WantedListing {
    var listing: RemoteCacheReader.Listing
    var headers: WitnessedCall.Headers
  }

  private struct Knowledge {
    var executions = KnownExecutions()
    var reader = RemoteCacheReader()
    var listings: [WantedListing] = []
    var unreadListingCount = 0
  }

  private static let maxInboxBytes = 64 << 20
  private static let maxListings = 100_000
  /// Before the process ends: for reading the last listings, and again for the last reports.
  private static let finishMilliseconds: Int64 = 5_000

  private let reporter: UseReporter
  private let listings: ListingReader
  private let resultsAreBlobs: Bool
  private let logger: Logger
  private let inbox = Mutex(Inbox())
  private let knowledge = Mutex(Knowledge())
  private let callsCame = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))
  private let listingsCame = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))
  /// Has no elements. It ends when `finish` has been called and all calls and listings have been read.
  private let reading = AsyncStream<Void>.makeStream()

  init(reporter: UseReporter, server: RemoteCacheServer, resultsAreBlobs: Bool, logger: Logger) {
    self.reporter = reporter
    listings = ListingReader(server, logger: logger)
    self.resultsAreBlobs = resultsAreBlobs
    self.logger = logger
  }

  /// Takes a call from an event loop.
  func take(_ call: WitnessedCall) {
    inbox.withLock { inbox in
      guard !call.isUnreadable, inbox.byteCount + call.byteCount <= Self.maxInboxBytes else {
        return inbox.lostCount += 1
      }
      inbox.calls.append(call)
      inbox.byteCount += call.byteCount
    }
    callsCame.continuation.yield()
  }

  /// Runs until the task is cancelled.
  func run() async {
    await withDiscardingTaskGroup { group in
      group.addTask {
        for await _ in self.callsCame.stream { self.readCalls() }
        self.listingsCame.continuation.finish()
      }
      group.addTask {
        for await _ in self.listingsCame.stream { await self.readListings() }
        self.reading.continuation.finish()
      }
      group.addTask { await self.reporter.run() }
    }
  }

  /// Reports what is left, if the sidecar answers soon. `run` must still be running.
  func finish() async {
    callsCame.continuation.finish()
    let isAllRead = await within(.milliseconds(Self.finishMilliseconds)) {
      for await _ in self.reading.stream {}
      return true
    }
    if isAllRead == nil {
      logger.warning(
        """
        the gRPC cache has not sent all directories among the outputs before the stop: the files in them are kept only \
        if they are used again
        """)
    }
    await reporter.finish(withinMilliseconds: Self.finishMilliseconds)
  }

  // MARK: Calls

  private func readCalls() {
    let taken = inbox.withLock { inbox in
      defer { inbox = Inbox() }
      return inbox
    }
    reporter.lose(taken.lostCount)
    for call in taken.calls {
      do throws(DecodingFailure) {
        var news = try RemoteCacheNews(
          call.call, request: Array(call.request.readableBytesView), answer: Array(call.answer.readableBytesView))
        knowledge.withLock { $0.executions.complete(&news) }
        let result = resultsAreBlobs ? news.action.flatMap(Self.resultBlob) : nil
        try note(call.headers) { reader, now throws(DecodingFailure) in
          try reader.read(news, resultBlob: result, at: now)
        }
      } catch {
        reporter.lose(1)
        logger.warning("a call is not understood", metadata: ["call": "\(call.call.rawValue)", "reason": "\(error)"])
      }
    }
  }

  private func note(
    _ headers: WitnessedCall.Headers,
    _ read: (inout RemoteCacheReader, Int64) throws(DecodingFailure) -> RemoteCacheReader.Findings
  ) throws(DecodingFailure) {
    let now = SidecarClock.system.monotonicMilliseconds()
    let findings = try knowledge.withLock { knowledge throws(DecodingFailure) in
      let findings = try read(&knowledge.reader, now)
      let room = max(0, Self.maxListings - knowledge.listings.count)
      knowledge.listings += findings.listings.prefix(room).map { WantedListing(listing: $0, headers: headers) }
      knowledge.unreadListingCount += max(0, findings.listings.count - room)
      return findings
    }
    reporter.add(findings.uses)
    if !findings.listings.isEmpty { listingsCame.continuation.yield() }
  }

  /// The blob with the action's result. Only for servers that name blobs by SHA-256.
  private static func resultBlob(_ action: RemoteCacheNews.Action) -> BazelDigest? {
    guard action.function.mayBeSHA256, action.digest?.hash.count == 2 * SHA256.digestBytes, !action.result.isEmpty
    else { return nil }
    let digits = Array("0123456789abcdef".utf8)
    let hash = SHA256.digest(of: action.result).flatMap { [digits[Int($0 >> 4)], digits[Int($0 & 15)]] }
    return BazelDigest(hash: Bytes(hash), sizeBytes: Int64(action.result.count))
  }

  // MARK: Listings

  private func readListings() async {
    while !Task.isCancelled, let wanted = knowledge.withLock({ $0.listings.popLast() }) {
      let listing = wanted.listing
      do {
        let bytes = try await listings.read(listing, headers: wanted.headers)
        try note(wanted.headers) { reader, now throws(DecodingFailure) in try reader.read(bytes, of: listing, at: now) }
      } catch {
        let isFirst = knowledge.withLock { knowledge in
          knowledge.reader.forget(listing)
          knowledge.unreadListingCount += 1
          return knowledge.unreadListingCount == 1
        }
        let metadata: Logger.Metadata = ["blob": "\(listing.digest.hash)", "reason": "\(error)"]
        if isFirst {
          logger.warning(
            """
            a directory among the outputs cannot be read: the files in it are kept only if they are requested \
            directly
            """,
            metadata: metadata)
        } else {
          logger.debug("a directory among the outputs cannot be read", metadata: metadata)
        }
      }
    }
  }

  // MARK: Metrics

  func metrics() -> String {
    let ((reported, waiting, lost), unread) = (reporter.counts, knowledge.withLock { $0.unreadListingCount })
    var text = MetricsText()
    for (name, kind, help, value) in [
      ("leasehold_reapi_lost_total", "counter", "Uses that were not reported to the sidecar.", lost),
      ("leasehold_reapi_reported_total", "counter", "Uses that the sidecar has accepted.", reported),
      (
        "leasehold_reapi_unread_directories_total", "counter",
        "Directories among outputs that could not be read from the gRPC cache.", unread
      ),
      ("leasehold_reapi_waiting", "gauge", "Uses that are waiting to be sent to the sidecar.", waiting),
    ] {
      text.family(name, kind, help)
      text.sample([], Int64(value))
    }
    return text.text
  }
}

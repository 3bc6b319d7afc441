import CoordinationCore
import EtcdClient
import Logging
import Synchronization

/// Keeps a copy of the keys under a prefix: reads them, follows their changes, and tracks how fresh the copy is.
///
/// Once a second, a small linearizable read checks whether the store is available and how many keys there are. If it
/// fails for long enough, the copy counts as stale, and a connection that does not answer is replaced. The keys are
/// read again when the store returns, when their number differs, or when the store's revision is older than the copy's.
/// The copy is therefore correct within a second after the store's return, whatever happened to the watch, and even if
/// the store has lost a deletion by compacting it or was restored from a snapshot.
final class FollowedPrefix<Record: Hashable & Sendable>: Sendable {
  struct View: Sendable {
    var mirror = KeyMirror<Record>()
    /// Whether the keys have been read at least once.
    var isComplete = false
    /// Whether the store has not answered for `staleAfter`.
    var isStale = true
    /// When the last answered read was sent.
    var heardAt: ContinuousClock.Instant?
  }

  let views = Broadcast(View())
  private let state = Mutex(View())
  private let client: EtcdClient
  private let prefix: [UInt8]
  private let options: FollowOptions
  private let logger: Logger
  private let decode: @Sendable (EtcdClient.KeyValue) -> Record

  init(
    client: EtcdClient, prefix: [UInt8], options: FollowOptions = FollowOptions(), logger: Logger,
    decode: @escaping @Sendable (EtcdClient.KeyValue) -> Record
  ) {
    self.client = client
    self.prefix = prefix
    self.options = options
    self.logger = logger
    self.decode = decode
  }

  /// Runs until the task is cancelled.
  func run() async {
    await withTaskGroup { group in
      group.addTask { await self.follow() }
      group.addTask { await self.feelPulse() }
    }
    change { $0.isStale = true }
  }

  private func change(_ body: (inout View) -> Void) {
    // Published under the lock, so that versions have the order of the changes.
    state.withLock { view in
      body(&view)
      views.publish(view)
    }
  }

  // MARK: Changes

  private func follow() async {
    while !Task.isCancelled {
      do {
        if !state.withLock({ $0.isComplete }) { try await readAll() }
        let (next, history) = state.withLock { ($0.mirror.revision + 1, $0.mirror.history) }
        let watch = client.watch(.prefix(prefix), .init(startRevision: next))
        // If the store is restored to an older state, this watch would wait for a revision that is far away.
        let restart = Task { [views] in
          _ = await views.first { $0.mirror.history != history }
          watch.cancel()
        }
        defer { restart.cancel() }
        for try await batch in watch { apply(batch, of: history) }
      } catch EtcdError.compacted {
        logger.debug("the watch's revision was compacted", metadata: ["prefix": "\(prefixText)"])
        do { try await readAll() } catch { await pause(error) }
      } catch {
        await pause(error)
      }
    }
  }

  private func pause(_ error: any Error) async {
    guard !Task.isCancelled else { return }
    let isPassing = (error as? EtcdError)?.isPassing ?? false
    logger.log(
      level: isPassing ? .debug : .warning, "cannot watch the prefix",
      metadata: ["prefix": "\(prefixText)", "reason": "\(error)"])
    // A cancelled sleep ends the loop.
    try? await Task.sleep(for: (isPassing ? options.retry : options.pulse).jittered)
  }

  private func apply(_ batch: EtcdClient.WatchBatch, of history: Int) {
    change { view in
      guard view.mirror.history == history else { return }
      for event in batch.events {
        let keyValue = event.keyValue
        if event.isDelete {
          _ = view.mirror.delete(keyValue.key, at: keyValue.modRevision)
        } else {
          _ = view.mirror.put(keyValue.key, entry(keyValue))
        }
      }
      view.mirror.advance(to: batch.revision)
    }
  }

  private func entry(_ keyValue: EtcdClient.KeyValue) -> KeyMirror<Record>.Entry {
    .init(decode(keyValue), createRevision: keyValue.createRevision, modRevision: keyValue.modRevision)
  }

  private func readAll() async throws(EtcdError) {
    while true {
      let askedAt = state.withLock { $0.mirror.revision }
      let sent = ContinuousClock.now
      var entries: [[UInt8]: KeyMirror<Record>.Entry] = [:]
      var revision: Int64 = 0
      for try await page in client.pages(of: EtcdClient.RangeRequest(.prefix(prefix)), timeout: options.readTimeout) {
        // All pages have the revision of the first one.
        if revision == 0 { revision = page.header.revision }
        for keyValue in page.keyValues {
          entries[keyValue.key] = entry(keyValue)
        }
      }
      var taken = KeyMirror<Record>.Taken.outrun
      change { view in
        taken = view.mirror.replace(with: entries, revision: revision, askedAt: askedAt)
        guard taken != .outrun else { return }
        view.isComplete = true
        view.isStale = false
        view.heardAt = max(view.heardAt ?? sent, sent)
      }
      if taken != .outrun { return }
    }
  }

  // MARK: Freshness

  private func feelPulse() async {
    var failures = 0
    while true {
      let wasStale = state.withLock { $0.isStale }
      let interval = wasStale ? options.retry : options.pulse
      guard (try? await Task.sleep(for: interval.jittered)) != nil else { return }
      do throws(EtcdError) {
        let redialling = wasStale ? redial(failures) : nil
        defer { redialling?.cancel() }
        let (sent, known) = (ContinuousClock.now, state.withLock { $0.mirror.revision })
        let answer = try await client.range(
          EtcdClient.RangeRequest(.prefix(prefix), countOnly: true), timeout: options.pulseTimeout)
        failures = 0
        try await heard(at: sent, count: answer.count, wasPutBack: answer.header.revision < known)
      } catch {
        guard !Task.isCancelled else { return }
        failures += 1
        judge(error)
        // A refusal is an answer, too, so the connection is kept.
        if failures > 1, error.isPassing {
          client.reconnect(ifOlderThan: options.pulseTimeout, dialsOlderThan: Self.dialPatience(failures))
        }
      }
    }
  }

  /// When the network returns, a lost packet can delay a connection attempt by a second. While the store is
  /// unavailable, attempts are therefore abandoned early, except for some that get all the time they may need.
  private func redial(_ failures: Int) -> Task<Void, any Error> {
    let patience = Self.dialPatience(failures)
    return Task { [client] in
      while true {
        try await Task.sleep(for: .milliseconds(100))
        client.reconnect(ifOlderThan: nil, dialsOlderThan: patience)
      }
    }
  }

  /// In 3 of 16 attempts, a connection may take its whole time-out.
  private static func dialPatience(_ failures: Int) -> Duration {
    failures % 16 >= 13 ? .seconds(60) : .milliseconds(500)
  }

  private func heard(
    at sent: ContinuousClock.Instant, count: Int64, wasPutBack: Bool
  ) async throws(EtcdError) {
    let mustRead = state.withLock { view -> Bool in
      guard view.isComplete, !view.isStale else { return true }
      view.heardAt = max(view.heardAt ?? sent, sent)
      return wasPutBack || view.mirror.entries.count != count
    }
    if mustRead { try await readAll() }
  }

  private func judge(_ error: EtcdError) {
    let isNews = state.withLock { view in
      guard !view.isStale, let heardAt = view.heardAt else { return false }
      return ContinuousClock.now - heardAt >= options.staleAfter
    }
    guard isNews else { return }
    logger.warning(
      "the store does not answer: the cached keys may be out of date",
      metadata: ["prefix": "\(prefixText)", "reason": "\(error)"])
    change { $0.isStale = true }
  }

  private var prefixText: String { String(decoding: prefix, as: UTF8.self) }
}

/// How a copy of keys is kept fresh.
public struct FollowOptions: Hashable, Sendable {
  /// Time between two checks that the store is available.
  public var pulse: Duration = .seconds(1)
  /// Time-out of such a check. After two consecutive failures, the connection is replaced.
  public var pulseTimeout: Duration = .seconds(1)
  /// The copy counts as stale after this time without an answer.
  public var staleAfter: Duration = .seconds(3)
  /// Time between two checks while the copy is stale.
  public var retry: Duration = .milliseconds(250)
  /// Time-out for reading a page of keys.
  public var readTimeout: Duration = .seconds(5)

  public init() {}
}

import CacheSidecar
import InsightCore
import Keyspace
import Primitives
import SidecarCore
import TextFormats
import Wire

/// Serves `GET /v1/caches/{cache}/why/{key}`: the story of one entry, from the store and the chronicle.
struct WhyAPI: Sendable {
  let sidecar: Sidecar
  let otherMembers: OtherMembers

  private static let maxReferrers: Int64 = 100

  /// `guesses`: a name that is not a key may be a URL or a digest from a build log.
  func why(_ cache: SidecarCache, _ key: Bytes, guesses: Bool, _ responder: any HTTPResponder) {
    responder.answer {
      do throws(SidecarStoreError) {
        return .json(try await answer(cache, guesses ? guessedKey(key, in: cache) : key))
      } catch {
        return .storeProblem(error)
      }
    }
  }

  /// The key itself, unless nothing is known about it and it is another name of an entry.
  private func knownKey(_ name: Bytes, in cache: SidecarCache) async throws(SidecarStoreError) -> Bytes {
    let lookUp = cache.janitor?.keysOfName.withLock { $0 }
    let others = lookUp?(name.text ?? "").map { Bytes($0) }.filter { $0 != name } ?? []
    if others.isEmpty { return name }
    for key in [name] + others {
      if try await isKnown(key, in: cache) { return key }
    }
    return name
  }

  private func guessedKey(_ name: Bytes, in cache: SidecarCache) async throws(SidecarStoreError) -> Bytes {
    guard let guess = name.text.flatMap(KeyGuess.init), try await !isKnown(knownKey(name, in: cache), in: cache) else {
      return name
    }
    return try await sidecar.key(by: guess, in: cache) ?? name
  }

  private func isKnown(_ key: Bytes, in cache: SidecarCache) async throws(SidecarStoreError) -> Bool {
    if try await sidecar.entry(key, in: cache) != nil { return true }
    guard let search = await sidecar.insight.search(key, in: cache) else { return false }
    return EntryStory(nil, search, referrers: []).state != .unknown
  }

  private func answer(_ cache: SidecarCache, _ name: Bytes) async throws(SidecarStoreError) -> [UInt8] {
    let key = try await knownKey(name, in: cache)
    let entry = try await sidecar.entry(key, in: cache)
    let referrers = try await referrers(of: cache.entry(key))
    let search = await sidecar.insight.search(key, in: cache)
    let aging = try await sidecar.context.aging(of: cache)
    let now = aging.now.wallMilliseconds
    var story = EntryStory(
      entry.map { Self.present($0, aging) }, search ?? ChronicleSearch(key, oldestSeconds: .max), referrers: referrers)
    if let end = story.end, let idle = end.idleMilliseconds {
      story.missingMilliseconds = aging.missingMilliseconds(from: end.at - idle, until: end.at)
    }
    if let end = story.end { story.end = await otherMembers.completing([end], below: key, in: cache.name)[0] }
    story.reasonOfCascade = cache.earlyEnds.withLock { $0.reason(for: key) }
    let since = search?.rememberedSince ?? now
    let lastUse = [story.used?.at, story.registered?.at].compactMap(\.self).max() ?? now
    let decision = await cache.janitor?.explain(name, lastUseMilliseconds: lastUse) ?? []
    var text = story.state == .unknown && !decision.isEmpty ? [] : story.sentences(at: now, rememberedSince: since)
    text = text.map { Self.namingEngine(in: $0, of: cache, sidecar) }
    if case .evicting(let sequence, _)? = entry?.record.state {
      text += await sentences(aboutWaitersOf: sequence, in: cache.name)
    }
    text += story.sentences(
      aboutSpace: sidecar.janitors.lastDeletion(of: key, in: cache.name), sidecar.janitors.folders(of: cache.name))
    let first = story.state == .unknown && decision.isEmpty ? cache.janitor?.firstPass : nil
    return Self.encoded(story, cache.name, key, text: text + decision + (first.map { [$0] } ?? []), since: since)
  }

  /// The chronicle stores the reports of an engine as those of a folder.
  static func namingEngine(in text: String, of cache: SidecarCache, _ sidecar: Sidecar) -> String {
    guard sidecar.hearing.ears(of: cache.name).keys.contains(where: \.namesEngine) else { return text }
    return text.replacing("by the kernel", with: "by the container engine").replacing(
      "of the folder", with: "of the container engine")
  }

  private static func present(_ view: EntryView, _ aging: Aging) -> EntryStory.Present {
    let now = aging.now.wallMilliseconds
    var present = EntryStory.Present(
      record: view.record, usedAt: view.idleMilliseconds.map { now - $0 }, deadline: now + view.remainingMilliseconds,
      isPinned: view.isPinned, isHeld: view.isHeld)
    (present.keptMilliseconds, present.isUnheard) = (view.keptMilliseconds, aging.missingSinceMilliseconds != nil)
    return present
  }

  /// The live entries that refer to this one.
  private func referrers(of entry: EntryName) async throws(SidecarStoreError) -> [Bytes] {
    let layout = sidecar.context.layout
    let prefix = layout.referrers(of: entry)
    var query = RangeQuery(.prefix(prefix), limit: Self.maxReferrers)
    query.keysOnly = true
    let keys = try await sidecar.context.store.range(query).records.map { Bytes($0.key.array[prefix.count...]) }
    if keys.isEmpty { return [] }
    let names = keys.map { EntryName(cache: entry.cache, key: $0) }
    let entries = try await sidecar.context.store.readEntries(names, haveEnded: false)
    return entries.compactMap { result in
      guard case .success(let stored) = result, stored.record?.refs.contains(entry.key) == true else { return nil }
      return stored.entry.key
    }
  }

  // MARK: Encoding

  private static func encoded(
    _ story: EntryStory, _ cache: String, _ key: Bytes, text: [String], since: Int64
  ) -> [UInt8] {
    var writer = JSONWriter(reserving: 1_024)
    writer.object { writer in
      writer.member("cache", cache)
      writer.key(key)
      writer.member("state", story.state.rawValue)
      writer.member("text", texts: text)
      if let generation = story.generation { writer.member("gen", generation) }
      if let size = story.sizeBytes { writer.member("size", size) }
      if let registered = story.registered { writer.object("registered") { encode(registered, into: &$0) } }
      if let used = story.used { writer.object("hit") { encode(used, into: &$0) } }
      if let end = story.end { writer.object("went") { end.encode(into: &$0) } }
      writer.array("acknowledged") { writer in
        for (subscriber, at) in story.acknowledgements {
          writer.object { writer in
            writer.member("subscriber", subscriber)
            writer.member("time", timestamp: at)
          }
        }
      }
      writer.member("referrers", texts: story.referrers.map { $0.text ?? "base64:" + Base64.text(of: $0) })
      if let cameBackAt = story.cameBackAt { writer.object("again") { $0.member("time", timestamp: cameBackAt) } }
      writer.object("memory") { $0.member("since", timestamp: since) }
    }
    writer.endLine()
    return writer.bytes
  }

  private static func encode(_ report: EntryStory.Report, into writer: inout JSONWriter) {
    writer.member("time", timestamp: report.at)
    if let by = report.by { writer.member("by", by.name) }
  }
}

import DeliveryCore
import LeaseholdCallbackCore
import LeaseholdClientCore
import NIOCore
import Primitives
import TextFormats

/// What a callback asks of the sidecar about the entries of its cache.
struct EntryCalls: Sendable {
  private static let entriesAtOnce = 16

  let api: LocalAPI
  let cache: String

  private var path: String { "/v1/caches/\(cache)/entries" }

  func adopt(_ reports: [CacheState.Report]) async throws(LocalAPI.Failure) {
    guard !reports.isEmpty else { return }
    var writer = JSONWriter()
    for report in reports { report.encodeLine(into: &writer) }
    _ = try await api.ask("POST", path, "", ByteBuffer(bytes: writer.bytes))
  }

  func tell(_ stage: ListStage) async throws(LocalAPI.Failure) { _ = try await api.ask("POST", path, stage.query) }

  /// Whether one of the first entries is live, and has a size. One without a size may come from a request that has missed.
  func hasBlobs() async throws(LocalAPI.Failure) -> Bool {
    let page = try LocalAPI.value(try await api.ask("GET", path, "limit=\(Self.entriesAtOnce)"))
    guard case .array(let entries)? = page["entries"] else { return false }
    return entries.contains { $0.text("state") == "live" && $0.integer("size") ?? 0 > 0 }
  }

  // MARK: References

  /// Evictions whose refs the sidecar does not tell are carried out one at a time.
  func addRefs(to messages: inout [StreamMessage]) async throws(LocalAPI.Failure) {
    let open = messages.enumerated().compactMap { place, message in message.keyWithoutRefs.map { (place, $0) } }
    guard !open.isEmpty else { return }
    guard try await mayHaveReferences() else {
      for (place, _) in open { messages[place].set(refs: []) }
      return
    }
    for part in open.parts(of: Self.entriesAtOnce) {
      let lookups = part.map { place, key in (place, Task(executorPreference: api) { await refs(of: key) }) }
      for (place, lookup) in lookups { messages[place].set(refs: try await lookup.value.get()) }
    }
  }

  private func mayHaveReferences() async throws(LocalAPI.Failure) -> Bool {
    let question = ByteBuffer(bytes: JanitorRequest.standings([], withReferrers: true).encoded())
    let answer = try await api.ask("POST", JanitorRequest.path, "cache=\(cache)", question)
    guard let standings = try? JanitorAnswer(decoding: answer).standings else { return true }
    return standings.source != .store || standings.hasReferences
  }

  private func refs(of key: Bytes) async -> Result<[Bytes], LocalAPI.Failure> {
    do {
      let entry = try await api.ask("GET", "\(path)/", "key64=\(Base64.text(of: key))")
      return .success(try LocalAPI.value(entry).texts("refs").map { Bytes($0) })
    } catch {
      return error.status == 404 ? .success([]) : .failure(error)
    }
  }
}

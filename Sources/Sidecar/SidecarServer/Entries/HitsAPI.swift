import CacheSidecar
import NIOCore
import Primitives
import SidecarCore
import TextFormats
import Wire

/// The two calls that report hits. A coalesced hit is answered in the event-loop turn in which it came.
struct HitsAPI: Sendable {
  let sidecar: Sidecar
  let links: ShareLinks

  // MARK: One

  func hit(_ cache: SidecarCache, _ key: Bytes, _ responder: any HTTPResponder) {
    let isCoalesced = sidecar.hit(cache, key) {
      let bound = NIOLoopBound(responder, eventLoop: responder.eventLoop)
      let eventLoop = responder.eventLoop
      return { [sidecar] result in
        sidecar.count([result], cache: cache, hook: .http)
        let response = Self.response(to: result, key, cache)
        eventLoop.execute { bound.value.respond(response) }
      }
    }
    if isCoalesced { responder.respond(.noContent) }
  }

  static func response(to result: EntryResult, _ key: Bytes, _ cache: SidecarCache) -> HTTPResponse {
    switch result {
    case .success(.coalesced), .success(.renewed), .success(.revived), .success(.updated),
      .success(.known):
      return .noContent
    case .success(.registered): return .json("{\"outcome\":\"registered\"}\n".utf8, status: 201)
    case .success(.unknown):
      return .problem(
        404,
        "the cache \(cache.name) has no entry \(key); register it by POST \(EntriesAPI.root)\(cache.name)/entries, "
          + "or set register: on-hit in its policy", field: "key")
    case .success(.evicting), .success(.evictionStarted):
      return .problem(410, "the entry \(key) is being evicted, and a subscriber has deleted it already", field: "key")
    case .failure(let error): return .storeProblem(error)
    }
  }

  // MARK: Many

  func hits(_ cache: SidecarCache, _ request: HTTPRequest, _ responder: any HTTPResponder) {
    var batch: KeyBatch
    do { batch = try KeyBatch(.hits, in: request, for: cache) } catch { return responder.respond(error.response) }
    if batch.hasDots, sidecar.hasPathsAsKeys(cache) { batch.removeDots() }
    if let share = batch.share {
      let shares: SharesAPI = SharesAPI(sidecar: sidecar, links: links)
      return responder.answer { [batch] in await shares.response(to: batch, of: cache, share, request, Self.answer) }
    }
    guard batch.dottedKeys.isEmpty else {
      return responder.answerFromStore { [batch] () async throws(SidecarStoreError) in
        let requests = try await batch.requestsForKnownKeys(in: cache, of: sidecar)
        let results = await sidecar.batcher.perform(requests, in: cache, by: .batch)
        return batch.namingRefusedLines(in: finish(requests, results, in: cache))
      }
    }
    let bound = NIOLoopBound(responder, eventLoop: responder.eventLoop)
    let eventLoop = responder.eventLoop
    sidecar.batcher.perform(batch.requests, in: cache, by: .batch) { [batch] results in
      let response = batch.namingRefusedLines(in: finish(batch.requests, results, in: cache))
      if eventLoop.inEventLoop {
        bound.value.respond(response)
      } else {
        eventLoop.execute { bound.value.respond(response) }
      }
    }
  }

  private static let answer = DividedBatch.Answer(
    numbers: ["hits", "renewed", "coalesced", "registered"], lists: ["unknown", "evicting", "warnings"]
  ) { response(to: $0, $1) }

  private func finish(_ requests: KeyBatch.Requests, _ results: [EntryResult], in cache: SidecarCache) -> HTTPResponse {
    sidecar.metrics.count(results, cache: cache.name, hook: .batch) { requests[$0].request.reportsUse }
    return Self.response(to: requests, results)
  }

  static func response(
    to requests: [(key: Bytes, request: EntryRequest)], _ results: [EntryResult]
  ) -> HTTPResponse {
    var renewed = 0
    var coalesced = 0
    var registered = 0
    var unknown: [String] = []
    var evicting: [String] = []
    for (request, result) in zip(requests, results) {
      switch result {
      case .success(.coalesced), .success(.known): coalesced += 1
      case .success(.renewed), .success(.updated), .success(.revived): renewed += 1
      case .success(.registered): registered += 1
      case .success(.unknown): unknown.append(text(of: request.key))
      case .success(.evicting), .success(.evictionStarted): evicting.append(text(of: request.key))
      case .failure(let error): return .storeProblem(error)
      }
    }
    var writer = JSONWriter(reserving: 128)
    writer.object { writer in
      writer.member("hits", requests.count)
      writer.member("renewed", renewed)
      writer.member("coalesced", coalesced)
      writer.member("registered", registered)
      writer.member("unknown", texts: unknown)
      writer.member("evicting", texts: evicting)
      let warnings = warnings(about: requests.lazy.map(\.key))
      if !warnings.isEmpty { writer.member("warnings", texts: warnings) }
    }
    writer.endLine()
    return .json(writer.bytes)
  }

  /// Any text is a valid key. But a blank at either end of a line, or quotes around it, are far more often a mistake.
  private static func warnings(about keys: some Collection<Bytes>) -> [String] {
    var warnings: [String] = []
    let padded: [Bytes] = keys.filter(isPadded)
    if let first = padded.first {
      warnings.append(
        "a space or a tab at the start or the end of a line is part of the key, as in \"\(text(of: first))\" "
          + "(\(Figures.count(padded.count, "line")) in all). If the entry has a name without it, remove it and send the hit again"
      )
    }
    let quoted: [Bytes] = keys.filter(isQuoted)
    if let first = quoted.first {
      warnings.append(
        "quotation marks around a line are part of the key, as in \(text(of: first)) "
          + "(\(Figures.count(quoted.count, "line")) in all). If the entry has a name without them, remove them, "
          + "as `jq -r` does, and send the hit again")
    }
    return warnings
  }

  private static func isPadded(_ key: Bytes) -> Bool {
    func isBlank(_ byte: UInt8?) -> Bool { byte == UInt8(ascii: " ") || byte == UInt8(ascii: "\t") }
    return isBlank(key.array.first) || isBlank(key.array.last)
  }

  /// An item of a list may have a comma after its quotes.
  private static func isQuoted(_ key: Bytes) -> Bool {
    let bytes: [UInt8] = key.array
    guard let quote = bytes.first, quote == UInt8(ascii: "\"") || quote == UInt8(ascii: "'") else { return false }
    let rest: ArraySlice<UInt8> = bytes.dropFirst().dropLast(bytes.last == UInt8(ascii: ",") ? 1 : 0)
    return rest.last == quote
  }

  private static func text(of key: Bytes) -> String { key.text ?? "base64:" + Base64.text(of: key) }
}

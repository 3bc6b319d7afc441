import CacheSidecar
import NIOCore
import Primitives
import SidecarCore
import TextFormats
import Wire

/// Serves `POST /v1/caches/{cache}/entries`: many registrations in one request, to adopt a cache or to upload in bulk.
/// Each line is a JSON object, `{"key":…,"size":…,"idle":…}`, with the fields of `PUT …/entries/{key}`.
struct RegistrationsAPI: Sendable {
  let sidecar: Sidecar
  let links: ShareLinks

  func register(_ cache: SidecarCache, _ request: HTTPRequest, _ responder: any HTTPResponder) {
    var batch: KeyBatch
    do { batch = try KeyBatch(.registrations, in: request, for: cache) } catch {
      return responder.respond(error.response)
    }
    if batch.hasDots, sidecar.hasPathsAsKeys(cache) { batch.removeDots() }
    if let share = batch.share {
      return SharesAPI(sidecar: sidecar, links: links).batch(batch, of: cache, share, request, responder, Self.answer)
    }
    responder.answer { [sidecar, batch] in
      batch.namingRefusedLines(in: Self.response(to: await sidecar.perform(batch.requests, in: cache, hook: .batch)))
    }
  }

  private static let answer = DividedBatch.Answer(numbers: ["entries", "registered", "known", "evicting"]) {
    response(to: $1)
  }

  /// Answers 200 when all requests succeeded, with the number of lines by outcome:
  /// `{"entries":…,"registered":…,"known":…,"evicting":…}`.
  private static func response(to results: [EntryResult]) -> HTTPResponse {
    var registered = 0
    var evicting = 0
    for result in results {
      switch result {
      case .success(.registered), .success(.revived): registered += 1
      case .success(.evicting), .success(.evictionStarted): evicting += 1
      case .success: break
      case .failure(let error): return .storeProblem(error)
      }
    }
    var writer = JSONWriter(reserving: 128)
    writer.object { writer in
      writer.member("entries", results.count)
      writer.member("registered", registered)
      writer.member("known", results.count - registered - evicting)
      writer.member("evicting", evicting)
    }
    writer.endLine()
    return .json(writer.bytes)
  }
}

import CacheSidecar
import NIOCore
import Primitives
import SidecarCore
import TextFormats
import Wire

/// Serves `POST /v1/caches/{cache}/entries`: many registrations in one request, to adopt a cache or to upload in bulk.
/// Each line is a JSON object, `{"key":…,"size":…,"idle":…}`, with the fields of `PUT …/entries/{key}`.
package struct RegistrationsAPI: Sendable {
  static let listParameter: String = "list"

  let sidecar: Sidecar
  let links: ShareLinks

  package init(sidecar: Sidecar, links: ShareLinks) {
    self.sidecar = sidecar
    self.links = links
  }

  func register(_ cache: SidecarCache, _ request: HTTPRequest, _ responder: any HTTPResponder) {
    if let stage = request.parameter(Self.listParameter) { return take(stage, of: cache, request, responder) }
    responder.answer { await response(to: request, in: cache) }
  }

  package func response(to request: HTTPRequest, in cache: SidecarCache) async -> HTTPResponse {
    var batch: KeyBatch
    do { batch = try KeyBatch(.registrations, in: request, for: cache) } catch { return error.response }
    if batch.hasDots, sidecar.hasPathsAsKeys(cache) { batch.removeDots() }
    if let share = batch.share {
      return await SharesAPI(sidecar: sidecar, links: links).response(to: batch, of: cache, share, request, Self.answer)
    }
    return batch.namingRefusedLines(
      in: Self.response(to: await sidecar.perform(batch.requests, in: cache, hook: .batch)))
  }

  /// Takes the beginning or the end of a server's list of blobs. See `RestoreMark`.
  private func take(_ stage: String, of cache: SidecarCache, _ request: HTTPRequest, _ responder: any HTTPResponder) {
    guard ["begin", "end", "none"].contains(stage), request.body.readableBytes == 0 else {
      return responder.respond(.problem(400, "list: write begin, end or none, and send no body", field: "list"))
    }
    let list = FirstList(of: cache, sidecar.context)
    responder.answer {
      do throws(SidecarStoreError) {
        if stage == "end" {
          try await list.finish()
        } else {
          try await list.take(stage == "begin" ? .announcement : .noList)
        }
        return Self.response(to: [])
      } catch {
        return .storeProblem(error)
      }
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

import CacheSidecar
import NIOCore
import Primitives
import SidecarCore
import TextFormats
import Wire

/// Serves `PUT /v1/caches/{cache}`, which takes a policy as the GET shows it, or some of its settings. They override
/// the settings that the cache was started with, for all sidecars, and persist across restarts. Omitted settings keep
/// their initial value, so `{}` removes all overrides. With `?apply=now`, a shorter TTL reaches the entries that exist.
///
/// `POST …/preview` takes the same, changes nothing, and says what `apply=now` would do.
struct PolicyAPI: Sendable {
  let sidecar: Sidecar

  /// HTTP clients turn the report of an upload to `…/entries/..` into a request for the policy.
  private static let numberAsSize =
    #"size: write a limit with its unit, such as {"high":"80GiB"}. To report an upload, send its key in the body of "#
    + "POST …/entries"

  func put(_ cache: SidecarCache, _ request: HTTPRequest, _ responder: any HTTPResponder) {
    let apply = request.parameter("apply")
    guard apply == nil || apply == "now" else {
      return responder.respond(.problem(400, "apply: write now, or leave it out", field: "apply"))
    }
    answer(cache, request, responder) { settings, _ throws(SidecarStoreError) in
      let effect = try await sidecar.set(settings, of: cache, appliesNow: apply != nil)
      return StatusAPI(sidecar: sidecar).cache(cache) { writer in
        if let effect { writer.object("applied") { effect.encode(into: &$0) } }
      }
    }
  }

  func preview(_ cache: SidecarCache, _ request: HTTPRequest, _ responder: any HTTPResponder) {
    answer(cache, request, responder) { _, policy throws(SidecarStoreError) in
      let effect = try await sidecar.ttlChanges.preview(policy, of: cache)
      let overLimit = try await sidecar.previewLimits(of: policy, in: cache)
      var writer = JSONWriter(reserving: 128)
      writer.object { writer in
        effect.encode(into: &writer)
        writer.object("over_limit") { overLimit.encode(into: &$0) }
        writer.member("lost_pins", texts: cache.policy.pinsLost(to: policy).map(PrefixRule.encoded))
        writer.object("unpinned") { effect.unpinned.encode(into: &$0) }
        writer.member("lost_size", texts: cache.policy.sizePartsLost(to: policy))
      }
      writer.endLine()
      return .json(writer.bytes)
    }
  }

  /// `body` gets the request's settings if they are valid, and the policy that they give.
  private func answer(
    _ cache: SidecarCache, _ request: HTTPRequest, _ responder: any HTTPResponder,
    _ body: @escaping @Sendable ([String: String], CachePolicy) async throws(SidecarStoreError) -> HTTPResponse
  ) {
    let (settings, policy): ([String: String], CachePolicy)
    do {
      let value = try JSONValue(parsing: request.body.readableBytesView, maxBytes: Limits.maxHTTPBodyBytes)
      switch value["size"] {
      case .integer?, .number?: return responder.respond(.problem(400, Self.numberAsSize, field: "size"))
      default: break
      }
      settings = try cache.startPolicy.overrides(in: try CachePolicy.settings(of: value, cache: cache.name))
      policy = try cache.startPolicy.overlaid(by: settings)
    } catch let error as CachePolicyError {
      return responder.respond(.problem(400, "\(error.field): \(error.detail)", field: error.field))
    } catch {
      return responder.respond(.problem(400, "the body is not valid JSON: \(error)", field: "body"))
    }
    if settings["refs"] != nil, policy.refs.readsFiles, !sidecar.actions.canRead(cache.name) {
      let detail =
        "\(policy.refs.rawValue) needs the cache's files: "
        + "configure the sidecar with --sidecar-content \(cache.name)=FOLDER"
      return responder.respond(.problem(400, "refs: \(detail)", field: "refs"))
    }
    responder.answer {
      do throws(SidecarStoreError) { return try await body(settings, policy) } catch { return .storeProblem(error) }
    }
  }
}

extension TTLChanges.Effect {
  fileprivate func encode(into writer: inout JSONWriter) {
    writer.object("shortened") { shortened.encode(into: &$0) }
    writer.object("due") { due.encode(into: &$0) }
    if longestRemainingMilliseconds > 0 {
      writer.member("longest_remaining", secondsOfMilliseconds: longestRemainingMilliseconds)
    }
  }
}

import CacheSidecar
import NIOCore
import Primitives
import SidecarCore
import TextFormats
import Wire

/// Serves `/v1/caches/{cache}/pins`: the entries that do not age. `pins/KEY` pins one entry. `pins/PREFIX*` pins every
/// entry whose key begins with the prefix, including later ones. A key that a path cannot carry, or that ends with `*`,
/// is given as `?key64=`, and such a prefix as `?prefix64=`.
struct PinsAPI: Sendable {
  let sidecar: Sidecar
  let links: ShareLinks

  func handle(
    _ cache: SidecarCache, _ rest: Substring?, _ request: HTTPRequest, _ responder: any HTTPResponder
  ) {
    let hasName = rest?.isEmpty == false || request.parameter("key64") != nil || request.parameter("prefix64") != nil
    guard hasName else {
      guard request.method == "GET" || request.method == "HEAD" else {
        return EntriesAPI.refuseMethod(request, responder, allow: "GET, HEAD")
      }
      return responder.respond(list(cache))
    }
    guard request.method == "PUT" || request.method == "DELETE" else {
      return EntriesAPI.refuseMethod(request, responder, allow: "DELETE, PUT")
    }
    let isSet = request.method == "PUT"
    do throws(KeyEncoding.Problem) {
      let pin = try pin(request, rest)
      let shares = SharesAPI(sidecar: sidecar, links: links)
      switch pin {
      case .key(let key): shares.route(key, of: cache, request, responder) { set(pin, isSet, cache, $0) }
      case .prefix: shares.routeToAll(of: cache, request, responder) { set(pin, isSet, cache, $0) }
      }
    } catch {
      responder.respond(.problem(error == .tooLong ? 414 : 400, error.description, field: "key"))
    }
  }

  private func pin(_ request: HTTPRequest, _ rest: Substring?) throws(KeyEncoding.Problem) -> Pin {
    if let prefix = request.parameter("prefix64") { return .prefix(try KeyEncoding.key(fromBase64: prefix)) }
    if let key = request.parameter("key64") { return .key(try KeyEncoding.key(fromBase64: key)) }
    return Pin(try KeyEncoding.key(fromPath: rest ?? ""))
  }

  private func set(_ pin: Pin, _ isSet: Bool, _ cache: SidecarCache, _ responder: any HTTPResponder) {
    responder.answer { [sidecar] in
      do throws(SidecarStoreError) {
        let outcome = try await sidecar.rules.setPin(pin, isSet, of: cache)
        if isSet, outcome != .tooMany {
          try await sidecar.ttlChanges.takeBack(coveredBy: pin, isNew: outcome == .changed, in: cache)
        }
        switch (outcome, isSet) {
        case (.changed, true): return .json(Self.encoded([pin], isOne: true), status: 201)
        case (.unchanged, true): return .json(Self.encoded([pin], isOne: true))
        case (.changed, false): return .noContent
        case (.unchanged, false):
          return .problem(404, "the cache \(cache.name) has no such pin; GET …/pins lists them", field: "key")
        case (.tooMany, _):
          return .problem(
            409, "the cache \(cache.name) has \(Limits.maxPins) pins already: pin a prefix, or set pin in a rule",
            field: "key")
        }
      } catch {
        return .storeProblem(error)
      }
    }
  }

  private func list(_ cache: SidecarCache) -> HTTPResponse { .json(Self.encoded(cache.rules.pins.all, isOne: false)) }

  private static func encoded(_ pins: [Pin], isOne: Bool) -> [UInt8] {
    var writer = JSONWriter(reserving: 64 * (pins.count + 1))
    func encode(_ pin: Pin, into writer: inout JSONWriter) {
      switch pin {
      case .key(let key): writer.key(key)
      case .prefix(let prefix):
        if let text = prefix.text {
          writer.member("prefix", text)
        } else {
          writer.member("prefix64", Base64.text(of: prefix))
        }
      }
    }
    writer.object { writer in
      if isOne {
        for pin in pins { encode(pin, into: &writer) }
      } else {
        writer.array("pins") { writer in for pin in pins { writer.object { encode(pin, into: &$0) } } }
      }
    }
    writer.endLine()
    return writer.bytes
  }
}

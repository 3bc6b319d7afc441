import CommandSupport
import HostSupport
import InsightCore
import LeaseholdNodeAccess
import LeaseholdServiceSupport
import Primitives
import TextFormats

/// The caches among which a command chooses if the user has named none: the user's watches, or those of one sidecar.
struct CacheChoice {
  let names: [String]
  private let options: CacheOptions
  /// Empty if a sidecar has the caches.
  private let watches: [LocalWatch]

  init(_ options: CacheOptions) async throws {
    self.options = options
    watches = options.connection.chosenWatches(for: options.cache)
    guard watches.isEmpty else {
      names = watches.map(\.cache)
      return
    }
    let answer = try JSONValue.answer(try await options.client().succeed(.GET, "/v1/caches").body)
    guard case .array(let caches)? = answer["caches"] else {
      throw CommandFailure("the answer is not a list of caches: check --api")
    }
    names = caches.compactMap { $0["cache"]?.plainText }
    if names.isEmpty {
      throw CommandFailure("this sidecar has no cache: add one to the node's config file", code: .usage)
    }
  }

  /// The cache that this key, path or name of an image means.
  func cache(for argument: String?) async throws -> String {
    if let argument, !watches.isEmpty, EntryTarget.isExplicit(argument) {
      if let watch = try LocalWatch.find(cache: nil, path: argument) { return watch.cache }
    }
    if names.count == 1 { return names[0] }
    var knowing: [String] = []
    for name in names {
      if let argument, try await knows(argument, cache: name) { knowing.append(name) }
    }
    if knowing.count == 1 { return knowing[0] }
    let candidates = knowing.isEmpty ? names : knowing
    for place in [argument ?? ".", "."] {
      if let watch = watches.first(where: { candidates.contains($0.cache) && $0.covers(place) }) { return watch.cache }
    }
    if knowing.isEmpty, let argument, argument.hasSuffix("*") || argument.hasSuffix("/") {
      let prefix = argument.hasSuffix("*") ? String(argument.dropLast()) : argument
      for name in names where try await has("gone", withPrefix: prefix, cache: name) { knowing.append(name) }
      if knowing.count == 1 { return knowing[0] }
    }
    throw CommandFailure(refusal(argument, among: candidates, isKnown: !knowing.isEmpty), code: .usage)
  }

  /// The watch of the working directory, or else all caches.
  var cachesToList: [String] { watches.first { $0.covers(".") }.map { [$0.cache] } ?? names }

  private func refusal(_ argument: String?, among candidates: [String], isKnown: Bool) -> String {
    let list = candidates.joined(separator: ", ")
    let advice =
      watches.isEmpty
      ? "name a cache with --cache or LEASEHOLD_CACHE: \(list)"
      : "several folders are watched: choose one with --cache or LEASEHOLD_CACHE (\(list))"
    guard let argument else { return advice }
    if !isKnown, !watches.isEmpty {
      return "no watched folder has \(argument.printable); \(advice). To ask a node, name one of its caches instead"
    }
    return "\(isKnown ? "more than one cache" : "no cache") has \(argument.printable); \(advice)"
  }

  /// An image is known under each of its names, and a deleted entry for as long as `why` remembers it.
  private func knows(_ argument: String, cache: String) async throws -> Bool {
    var own = options
    own.cache = cache
    let client = try own.client()
    let text = argument.hasSuffix("*") ? String(argument.dropLast()) : argument
    let key = Bytes(Invocation.typedBytes(of: text))
    let story = try await client.send(.GET, own.path(EntryNames.path(of: key, in: "why")))
    let state = story.status == 200 ? try JSONValue.answer(story.body)["state"]?.plainText : nil
    if let state, state != EntryStory.State.unknown.rawValue { return true }
    let prefix = argument.hasSuffix("*") || text.hasSuffix("/") ? text : text + "/"
    return try await has("entries", withPrefix: prefix, cache: cache)
  }

  private func has(_ list: String, withPrefix prefix: String, cache: String) async throws -> Bool {
    var own = options
    own.cache = cache
    let page = try await own.client().send(.GET, own.path("/\(list)?limit=1&prefix=\(prefix.percentEncodedPath)"))
    guard page.status == 200, case .array(let entries)? = try JSONValue.answer(page.body)["entries"] else {
      return false
    }
    return !entries.isEmpty
  }
}

extension CacheOptions {
  /// Finds the cache if the user has named none. `argument` is a key, a path or the name of an image.
  package mutating func chooseCache(for argument: String? = nil) async throws {
    if !hasName { cache = try await CacheChoice(self).cache(for: argument) }
  }
}

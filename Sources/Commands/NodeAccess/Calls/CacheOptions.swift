import ArgumentParser
import CommandSupport
import FoundationEssentials
import Glibc
import LeaseholdServiceSupport
import NIOHTTP1
import TextFormats
import Wire

package struct CacheOptions: ParsableArguments {
  @OptionGroup package var connection: APIOptions

  @Option(
    help:
      "The cache's name (default: $LEASEHOLD_CACHE, the only cache, or the one that has the key)."
  )
  package var cache: String?
  @Flag(help: "Print JSON, one object per line.")
  package var json = false

  private static let maxPage = 1_000

  package init() {}

  package func name() throws -> String {
    do { return try Self.name(cache) } catch {
      guard let watch = connection.isGiven ? nil : try LocalWatch.find(cache: nil) else { throw error }
      return watch.cache
    }
  }

  /// Whether the user has named a cache.
  package var hasName: Bool { (try? Self.name(cache)) != nil }

  package func client(limits: WebClient.Limits = WebClient.Limits()) throws -> SidecarClient {
    try connection.connect(for: cache, limits: limits)
  }

  /// One client for each `--api`.
  package func clients(limits: WebClient.Limits = WebClient.Limits()) throws -> [SidecarClient] {
    guard !connection.api.isEmpty else { return [try client(limits: limits)] }
    return try connection.api.map { try connection.client(at: $0, limits: limits) }
  }

  /// The cache's name. `LEASEHOLD_CACHE` may also contain its policy, as for `node` and `sidecar`.
  package static func name(_ given: String?) throws -> String {
    if let given, !given.isEmpty { return given }
    let variable = ProcessInfo.processInfo.environment["LEASEHOLD_CACHE"] ?? ""
    let name = variable.prefix { $0 != ":" }
    guard !name.isEmpty else { throw CommandFailure("name a cache with --cache or LEASEHOLD_CACHE", code: .usage) }
    return String(name)
  }

  /// The path of the cache's resource; `rest` must be percent-encoded.
  package func path(_ rest: String) throws -> String {
    "/v1/caches/\(PercentEncoding.encoded(try name().utf8))" + rest
  }

  /// Reads the entries that match the query, page by page.
  package func pages(_ client: SidecarClient, query: String, limit: Int = .max, _ body: ([JSONValue]) -> Void)
    async throws
  {
    var (after, remaining) = ("", limit)
    while remaining > 0 {
      let page = try JSONValue.answer(
        try await client.succeed(.GET, path("/entries?limit=\(min(remaining, Self.maxPage))" + query + after)).body)
      guard case .array(let entries)? = page["entries"] else {
        throw CommandFailure("the answer is not a page of entries: check --api")
      }
      body(entries)
      remaining -= entries.count
      switch (page["next"], page["next64"]) {
      case (.text(let next)?, _): after = "&after=\(next.percentEncodedPath)"
      case (nil, .text(let next)?): after = "&after64=\(next.percentEncodedPath)"
      default: return
      }
    }
  }

  package func pins(_ client: SidecarClient) async throws -> [JSONValue] {
    guard case .array(let pins)? = try JSONValue.answer(try await client.succeed(.GET, path("/pins")).body)["pins"]
    else {
      throw CommandFailure("the answer is not a list of pins: check --api")
    }
    return pins
  }

  /// Prints the outcome of a command for one key, as a word or as JSON.
  package func say(_ outcome: String, key: String) {
    print(json ? "{\"key\":\(JSONValue.text(key).jsonText),\"outcome\":\"\(outcome)\"}" : outcome)
  }

  package func emit(_ table: TextTable) {
    for line in table.lines() { print(line) }
  }
}

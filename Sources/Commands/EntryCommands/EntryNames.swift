import CommandSupport
import Glibc
import HostSupport
import InsightCore
import LeaseholdNodeAccess
import LeaseholdServiceSupport
import NIOHTTP1
import Primitives
import TextFormats

/// Finds the entries that an argument means. In a cache with a folder, it may be a path in any form that a shell gives.
package struct EntryNames {
  package struct Listed {
    package let key: Bytes
    package let sizeBytes: Int64
    let isPinned: Bool
    package let isLive: Bool
    package let idleMilliseconds: Int64

    package init?(_ entry: JSONValue) {
      guard let key = entry.bytes("key") else { return nil }
      self.key = key
      sizeBytes = entry["size"]?.whole ?? 0
      isPinned = entry["pinned"] == .bool(true)
      isLive = entry["state"] == .text("live")
      idleMilliseconds = Int64(exactly: ((entry["idle"]?.seconds ?? 0) * 1_000).rounded()) ?? 0
    }
  }

  let client: SidecarClient
  let options: CacheOptions
  /// False if a token permits only some changes.
  let mayRead: Bool
  /// The part of a divided cache that this sidecar has.
  let share: String?
  private let hasEngine: Bool
  private let folder: (any FolderPaths)?

  /// `argument` chooses among the user's watches.
  init(_ options: inout CacheOptions, for argument: String?) async throws {
    try await options.chooseCache(for: argument)
    (self.options, client) = (options, try options.client())
    // A token may permit hits only. All arguments are keys then.
    let answer = try await client.send(.GET, options.path(""))
    mayRead = answer.status == 200
    let cache: JSONValue? = answer.status == 200 ? try JSONValue.answer(answer.body) : .none
    share = cache?["policy"]?["share"]?.plainText
    hasEngine = Self.hasEngine(cache)
    folder = try cache?["folder"].flatMap(InstalledTools.present.paths)
  }

  var hasFolder: Bool { folder != nil }

  private static func hasEngine(_ cache: JSONValue?) -> Bool {
    guard case .array(let janitors)? = cache?["janitors"] else { return false }
    return janitors.contains { $0["root"]?.plainText.namesEngine == true }
  }

  /// The janitor of an engine reports the uses so far before it answers a question, whatever the key.
  func awaitReportsOfEngine() async throws {
    guard hasEngine else { return }
    _ = try await client.send(.GET, options.path(Self.path(of: Bytes("any"), in: "why")))
  }

  /// `allowsStar`: a `*` at the end makes a prefix.
  func target(_ argument: String, allowsStar: Bool = false) throws -> EntryTarget {
    let hasStar = allowsStar && argument.hasSuffix("*")
    let asKey = hasStar ? EntryTarget.prefix(String(argument.dropLast())) : .key(argument)
    return try folder?.target(of: argument, hasStar: hasStar) ?? asKey
  }

  /// For the commands that delete nothing: a closing slash makes a prefix too.
  func wideTarget(_ argument: String) throws -> EntryTarget {
    let target = try target(argument, allowsStar: true)
    if case .key(let key) = target, key.hasSuffix("/") { return .prefix(key) }
    return target
  }

  /// The keys that the argument means. With `explains`, a folder without entries stands for itself.
  func keys(_ argument: String, explains: Bool = false) async throws -> [Bytes] {
    switch try target(argument) {
    case .key(let key), .part(let key): return [Bytes(Invocation.typedBytes(of: key))]
    case .prefix(let prefix):
      let keys = try await entries(withPrefix: prefix).map(\.key)
      guard keys.isEmpty else { return keys }
      if explains, !prefix.isEmpty { return [Bytes(String(prefix.dropLast()))] }
      throw CommandFailure("the folder \(argument) has no entries", code: .unknown)
    }
  }

  /// In a list, only an absolute path is not a key. `find .` in the root prints keys.
  func listedKey(_ line: [UInt8]) throws -> [UInt8] {
    guard line.first == UInt8(ascii: "/"), hasFolder, let text = String(validating: line, as: UTF8.self) else {
      return line
    }
    switch try target(text) {
    case .key(let key), .part(let key): return Array(key.utf8)
    case .prefix: return []
    }
  }

  func entries(withPrefix prefix: String, limit: Int = .max) async throws -> [Listed] {
    var entries: [Listed] = []
    // The API takes only text as a prefix.
    let text = String(prefix.unicodeScalars.prefix { $0 != "\u{fffd}" })
    try await options.pages(client, query: text.isEmpty ? "" : "&prefix=\(text.percentEncodedPath)", limit: limit) {
      page in
      entries += page.compactMap(Listed.init)
    }
    let typed = Bytes(Invocation.typedBytes(of: prefix))
    return entries.filter { $0.key.hasPrefix(typed) }
  }

  /// Sends a request about one entry.
  func succeed(_ method: HTTPMethod, _ resource: String, _ key: Bytes) async throws -> SidecarClient.Answer {
    try KeyFailures.check(key)
    return try await client.succeed(method, options.path(Self.path(of: key, in: resource)))
  }

  static func path(of key: Bytes, in resource: String) -> String {
    guard let text = key.text else { return "/\(resource)/?key64=\(Base64.text(of: key).percentEncodedPath)" }
    return "/\(resource)/\(text.percentEncodedPath)"
  }
}

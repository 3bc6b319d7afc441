import FolderCore
import FolderIO
import Glibc
import HostSupport
import InsightCore
import Janitors
import NIOHTTP1
import Primitives
import TextFormats

/// Finds the entries that an argument means. In a cache with a folder, it may be a path in any form that a shell gives.
struct EntryNames {
  enum Target {
    case key(String)
    /// All entries whose keys begin with this.
    case prefix(String)
    /// A file in the directory that has this key.
    case part(of: String)
  }

  struct Listed {
    let key: Bytes
    let sizeBytes: Int64
    let isPinned: Bool
    let isLive: Bool
    let idleMilliseconds: Int64

    init?(_ entry: JSONValue) {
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
  private var folder: FolderSettings?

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
    guard let facts = cache?["folder"], case .text(let root)? = facts["root"] else { return }
    folder = FolderSettings(root: root)
    try folder?.take(["unit", "layout", "tools"].compactMap { name in facts[name].map { (name, $0.plainText) } })
    folder?.hasExplicitUnit = facts["unit-given"] != nil
    folder?.takesEveryName = facts["unit-given"]?.plainText == FolderSettings.uploadsUnit
    folder?.mayGroupSmallFolders = facts["small-folders"] != nil
    if facts["judged"] != nil { folder?.judgement = FolderJudgement(.plain) }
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
  func target(_ argument: String, allowsStar: Bool = false) throws -> Target {
    let hasStar = allowsStar && argument.hasSuffix("*")
    let asKey = hasStar ? Target.prefix(String(argument.dropLast())) : .key(argument)
    guard let folder, let path = try path(of: argument, in: folder) else { return asKey }
    let isFolder = Self.isFolder("\(folder.root)/\(path)") || argument.hasSuffix("/")
    guard folder.layout == "{key}" else {
      let key =
        isFolder || hasStar
        ? nil : try? JanitorLayout(folder.layout).key(at: Array(path.utf8), in: FolderRoot(path: folder.root))
      if key == nil, Self.isExplicit(argument) {
        throw CommandFailure(
          "\(argument) is not the file of one entry in the layout \(folder.layout): give a key", code: .usage)
      }
      return key?.text.map(Target.key) ?? asKey
    }
    // Without access to the folder, a pin on the path still protects the entry that it lies in.
    let inner = hasStar ? Invocation.typedBytes(of: path).parentPath : Invocation.typedBytes(of: path)
    let finder = try? EntryFinder(FolderRoot(path: folder.root), FolderRules(folder), readsStamps: false)
    if let key = finder?.key(of: inner)?.pathText {
      return key == path ? .key(path) : .part(of: key)
    }
    return hasStar ? .prefix(String(path.dropLast())) : isFolder ? .prefix(path.isEmpty ? "" : path + "/") : .key(path)
  }

  /// For the commands that delete nothing: a closing slash makes a prefix too.
  func wideTarget(_ argument: String) throws -> Target {
    let target = try target(argument, allowsStar: true)
    if case .key(let key) = target, key.hasSuffix("/") { return .prefix(key) }
    return target
  }

  private static func isFolder(_ path: String) -> Bool {
    access(Invocation.typedBytes(of: path + "/").map { CChar(truncatingIfNeeded: $0) } + [0], F_OK) == 0
  }

  static func isExplicit(_ argument: String) -> Bool {
    ["", ".", "..", "~"].contains(argument.prefix { $0 != "/" })
  }

  /// The path below the root; nil if the argument is a key as it stands.
  private func path(of argument: String, in folder: FolderSettings) throws -> String? {
    func exists(_ path: String) -> Bool {
      faccessat(AT_FDCWD, "\(folder.root)/\(path)", F_OK, AT_SYMLINK_NOFOLLOW) == 0
    }
    guard !argument.isEmpty else { return nil }
    let (fromHere, isPlain) = (
      folder.pathBelowRoot(argument, followsLink: true) ?? folder.pathBelowRoot(argument), folder.layout == "{key}"
    )
    let fromRoot = isPlain && !argument.hasPrefix("/") ? folder.pathBelowRoot("\(folder.root)/\(argument)") : nil
    if Self.isExplicit(argument) {
      guard fromHere == nil, isPlain else { return fromHere }
      throw CommandFailure("\(argument) is outside of the cache's folder \(folder.root)", code: .usage)
    }
    guard let fromHere, let fromRoot, folder.pathBelowRoot(argument) != fromRoot else { return fromHere ?? fromRoot }
    if exists(fromHere), exists(fromRoot) {
      throw CommandFailure(
        "\(argument) has two meanings here: write ./\(argument) or \(folder.root)/\(fromRoot)", code: .usage)
    }
    return !exists(fromRoot) && exists(Array(fromHere.utf8).parentPath.pathText) ? fromHere : fromRoot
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
    guard line.first == slash, hasFolder, let text = String(validating: line, as: UTF8.self) else { return line }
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

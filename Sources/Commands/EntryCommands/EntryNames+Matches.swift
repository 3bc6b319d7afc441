import CommandSupport
import InsightCore
import LeaseholdNodeAccess
import LeaseholdServiceSupport
import NIOHTTP1
import Primitives
import SidecarCore
import SystemCalls
import TextFormats

/// Says what an argument has matched, and what may have been meant if that is nothing.
extension EntryNames {
  struct Coverage {
    let count: Int
    /// The entries among them that any pin or rule keeps.
    let pinnedCount: Int
    /// `covers 3 entries now`
    let text: String
  }

  /// Counting reads each entry.
  private static let maxCountedEntries = 100_000

  /// Nil if the caller may not read the cache.
  func coverage(of text: String, isPrefix: Bool) async throws -> Coverage? {
    guard mayRead else { return nil }
    var entries = try await matches(of: text, isPrefix: isPrefix)
    if entries.isEmpty, !hasFolder, let twin = KeyEncoding.twin(of: Bytes(text))?.text {
      entries = try await matches(of: twin, isPrefix: isPrefix).filter(\.isPinned)
    }
    let count = try await countInEngine(ofPin: isPrefix ? text + "*" : text) ?? entries.count
    let amount = (count == Self.maxCountedEntries ? "at least " : "") + Figures.count(count, "entry")
    let part = share.flatMap { isPrefix ? " in the share \($0)" : nil } ?? ""
    return Coverage(count: count, pinnedCount: entries.count(where: \.isPinned), text: "covers \(amount) now\(part)")
  }

  private func matches(of text: String, isPrefix: Bool) async throws -> [Listed] {
    isPrefix ? try await entries(withPrefix: text, limit: Self.maxCountedEntries) : try await entry(text)
  }

  private func entry(_ key: String) async throws -> [Listed] {
    let answer = try await read("entries", key)
    return [answer.flatMap(Listed.init)].compactMap(\.self)
  }

  private func countInEngine(ofPin pin: String) async throws -> Int? {
    guard !hasFolder, case .array(let sentences)? = try await read("why", pin)?["text"] else { return nil }
    return PinCoverage.count(ofPin: pin, in: sentences.map(\.plainText))
  }

  private func read(_ resource: String, _ key: String) async throws -> JSONValue? {
    let path = Self.path(of: Bytes(Invocation.typedBytes(of: key)), in: resource)
    let answer = try await client.send(.GET, options.path(path))
    return answer.status == 200 ? try JSONValue.answer(answer.body) : .none
  }

  /// For a key or a prefix without entries, in a command that takes a closing star.
  func advice(forUnmatched text: String, isPrefix: Bool) async throws -> String {
    if mayRead, !isPrefix {
      if let key = try await options.story(guessedFrom: text)?["key"]?.plainText, key != text {
        return "its key is \(key.shellWord)"
      }
      if try await !entries(withPrefix: text, limit: 1).isEmpty || text.hasSuffix("/") {
        return "for all keys that begin with it, write \((text + "*").shellWord)"
      }
    }
    let hasPattern = text.contains { "*?[{".contains($0) }
    return (hasPattern ? "the only pattern is one * at the end, and " : "") + "`leasehold ls` shows the keys"
  }
}

extension CacheOptions {
  /// The story of the entry that a URL or a digest stands for; nil if none is known.
  func story(guessedFrom name: String) async throws -> JSONValue? {
    guard KeyGuess(name) != nil else { return nil }
    let encoded = Base64.text(of: Bytes(name)).percentEncodedPath
    let answer = try await client().send(.GET, path("/why/?guess=true&key64=\(encoded)"))
    // The request for the name as a key reports the error.
    guard answer.status == 200 else { return nil }
    let story = try JSONValue.answer(answer.body)
    return story["state"]?.plainText == EntryStory.State.unknown.rawValue ? .none : story
  }
}

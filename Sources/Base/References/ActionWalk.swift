import Primitives
import TextFormats

/// Finds out what one action refers to. It reads nothing itself: `state` names the next key, and `take` accepts its content.
package struct ActionWalk {
  package enum State {
    case needs(Bytes)
    case done(ActionReading)
  }

  /// How sure the caller is that the key is that of an action.
  package enum Certainty {
    /// The setting `refs` says so. `fits`: the place has shown that it is the cache's, so an absent file is gone.
    case configured(fits: Bool)
    /// Only the form of the key says so. What cannot be an action is an ordinary entry.
    case guessed
    /// The same, but a narinfo that is not text may be a compressed one that clients use.
    case cautious
  }

  private struct Part {
    var digest: BazelDigest
    var isTree: Bool
  }

  /// Unpacks a gzip file. Nil if it is not valid, or has more than `maxMessageBytes`.
  package typealias Unzip = @Sendable ([UInt8]) -> [UInt8]?

  /// The most that a result or a tree may have: some hundred thousand files.
  package static let maxMessageBytes = 16 * 1024 * 1024
  /// Trees and directories of one action.
  private static let maxMessages = 10_000
  private static let gzipMark: [UInt8] = [0x1f, 0x8b]

  package private(set) var state: State
  /// A tree that is not there. The reading lacks the files in it.
  package private(set) var absentTree: Bytes?
  /// A tree that is shorter than its digest says, as while it is being copied.
  package private(set) var shortTree: Bytes?
  private let key: Bytes
  private let certainty: Certainty
  private let unzip: Unzip
  private var refs: [Bytes] = []
  private var parts: [ActionPart] = []
  private var blobs: [Bytes] = []
  /// The trees and directories that are still to be read. The last one is the one that `state` names.
  private var open: [Part] = []
  private var seen: Set<BazelDigest> = []

  package init(_ key: Bytes, _ certainty: Certainty, unzip: @escaping Unzip) {
    self.key = key
    self.certainty = certainty
    self.unzip = unzip
    state = .needs(key)
  }

  package mutating func take(_ content: Result<[UInt8], ContentFailure>) {
    if let part = open.popLast(), let action = BazelKey(key) { return take(content, of: part, action) }
    switch content {
    case .success(let bytes): takeAction(bytes)
    case .failure(let failure): state = .done(reading(ofAction: failure))
    }
  }

  private mutating func takeAction(_ bytes: [UInt8]) {
    if let name = NixKey(key) { return takeNarInfo(bytes, name) }
    guard let action = BazelKey(key) else {
      state = .done(.notAnAction("the key is not an action's"))
      return
    }
    do {
      let references = try BazelReferences.of(actionResult: bytes)
      blobs = references.trees.map(action.blob)
      refs = add(references, of: key, action)
      goOn(in: action)
    } catch {
      state = .done(.notAnAction(error.description))
    }
  }

  private func reading(ofAction failure: ContentFailure) -> ActionReading {
    switch (failure, certainty) {
    case (.absent, .configured(fits: false)): .failed("none of them is there")
    case (.absent, .guessed), (.absent, .cautious): .notAnAction("it is gone")
    case (.tooLong, .guessed), (.tooLong, .cautious):
      .notAnAction("it has more than \(Self.maxMessageBytes) bytes")
    default: Self.reading(of: failure, key)
    }
  }

  private static func reading(of failure: ContentFailure, _ key: Bytes) -> ActionReading {
    switch failure {
    case .absent: .useless("\(key) is not in the cache")
    case .tooLong: .useless("\(key) has more than \(maxMessageBytes) bytes")
    case .unusable(let reason): .failed(reason)
    }
  }

  // MARK: Bazel

  private mutating func take(_ content: Result<[UInt8], ContentFailure>, of part: Part, _ action: BazelKey) {
    let key = action.blob(part.digest)
    switch content {
    case .success(let bytes):
      if bytes.count < part.digest.sizeBytes { shortTree = key }
      // A message that cannot be read counts as empty: clients cannot read it either.
      let inner = try? part.isTree ? BazelReferences.of(tree: bytes) : BazelReferences.of(directory: bytes)
      let refs = add(inner ?? BazelReferences(), of: key, action)
      parts.append(ActionPart(key: key, sizeBytes: part.digest.sizeBytes, refs: refs))
    case .failure(.absent):
      // Bazel does not store the directories of a tree one by one.
      if part.isTree { absentTree = key }
    case .failure(let failure):
      state = .done(Self.reading(of: failure, key))
      return
    }
    goOn(in: action)
  }

  /// Returns the references for the record of `owner`.
  private mutating func add(_ references: BazelReferences, of owner: Bytes, _ action: BazelKey) -> [Bytes] {
    blobs += references.files.map(action.blob)
    for digest in references.trees where seen.insert(digest).inserted {
      open.append(Part(digest: digest, isTree: true))
    }
    for digest in references.directories where seen.insert(digest).inserted {
      open.append(Part(digest: digest, isTree: false))
    }
    return carry((references.files + references.trees + references.directories).map(action.blob), of: owner)
  }

  private mutating func carry(_ all: [Bytes], of owner: Bytes) -> [Bytes] {
    let carried = CarriedReferences(all, of: owner)
    parts += carried.carriers.map { ActionPart(key: $0.key, refs: $0.refs) }
    return carried.refs
  }

  private mutating func goOn(in action: BazelKey) {
    if seen.count > Self.maxMessages {
      state = .done(.useless("it has more than \(Self.maxMessages) directories"))
    } else if let next = open.last {
      state = .needs(action.blob(next.digest))
    } else {
      state = .done(.found(refs: refs, through: parts, blobs: blobs))
    }
  }

  // MARK: Nix

  /// The paths that a narinfo refers to are entries of the same kind, and are read in their own turn. They may be
  /// missing, because a cache need not have what its clients get from another one.
  private mutating func takeNarInfo(_ bytes: [UInt8], _ name: NixKey) {
    guard let text = bytes.starts(with: Self.gzipMark) ? unzip(bytes) : bytes else {
      if case .cautious = certainty {
        state = .done(reading(ofNarInfo: .notText))
        return
      }
      state = .done(.notAnAction("it is not a valid gzip file of at most \(Self.maxMessageBytes) bytes"))
      return
    }
    do {
      let needs = name.needs(of: try NarInfo(text))
      refs = carry(needs.all, of: key)
      state = .done(.found(refs: refs, through: parts, blobs: needs.nar.map { [$0] } ?? []))
    } catch {
      state = .done(reading(ofNarInfo: error))
    }
  }

  private func reading(ofNarInfo failure: NarInfo.Failure) -> ActionReading {
    switch (failure, certainty) {
    case (.noURL, _): .notAnAction("it has no line URL")
    case (.notText, .guessed): .notAnAction("it is neither text nor gzip")
    case (.notText, .cautious): .failed("\(key) cannot be read as text")
    // Clients may be using it, and nobody knows which nar it needs.
    case (.notText, .configured):
      .failed("\(key) is neither text nor gzip: delete it, and upload with no other narinfo-compression")
    }
  }
}

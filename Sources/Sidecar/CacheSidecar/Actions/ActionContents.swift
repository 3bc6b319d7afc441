import NIOCore
import Primitives
import SidecarCore

/// What reading an action from the cache has shown.
enum ActionReading: Sendable {
  /// The references of the action, those of other entries through which it needs more, and all blobs that it needs.
  case found(refs: [Bytes], through: [ActionPart], blobs: [Bytes])
  /// Not what its key promises, so clients cannot use it either.
  case notAnAction(String)
  /// Clients must not get this result any more: a part is missing, or it needs more than can be kept.
  case useless(String)
  /// Nothing can be said yet.
  case failed(String)
}

/// An entry that an action refers to, and that refers to more: a tree, or a carrier.
struct ActionPart: Sendable {
  var key: Bytes
  var sizeBytes: Int64?
  var refs: [Bytes]
}

/// Reads what one action refers to.
struct ActionContents {
  /// The most that a result or a tree may have: some hundred thousand files.
  static let maxMessageBytes = 16 * 1024 * 1024
  /// Trees and directories of one action.
  private static let maxMessages = 10_000

  let source: ContentSource
  /// Whether the place has shown that it is the cache's: an absent file is then believed to be gone.
  let fits: Bool

  private struct Part {
    var digest: BazelDigest
    var isTree: Bool
  }

  func read(_ key: Bytes, by rule: CachePolicy.RefsRule) async -> ActionReading {
    rule == .nix ? await readNarInfo(key) : await readResult(key)
  }

  /// Reads the result of an action of Bazel, and the trees and directories in it.
  private func readResult(_ key: Bytes) async -> ActionReading {
    guard let action = BazelKey(key) else { return .notAnAction("the key is not an action's") }
    let references: BazelReferences
    do throws(CacheContent.Failure) {
      let message = try await source.read(key)
      do throws(DecodingFailure) { references = try BazelReferences.of(actionResult: message.readableBytesView) } catch
      {
        return .notAnAction(error.description)
      }
    } catch {
      return reading(of: error, key, believed: fits)
    }
    let own = CarriedReferences(Self.keys(references, action), of: key)
    var parts = own.carriers.map { ActionPart(key: $0.key, refs: $0.refs) }
    var blobs = (references.files + references.trees).map(action.blob)
    var open = Self.parts(references)
    var seen: Set<BazelDigest> = []
    while let part = open.popLast() {
      guard seen.insert(part.digest).inserted else { continue }
      guard seen.count <= Self.maxMessages else { return .useless("it has more than \(Self.maxMessages) directories") }
      let key = action.blob(part.digest)
      do throws(CacheContent.Failure) {
        let inner = try await contents(of: part, key)
        let refs = CarriedReferences(Self.keys(inner, action), of: key)
        parts.append(ActionPart(key: key, sizeBytes: part.digest.sizeBytes, refs: refs.refs))
        parts += refs.carriers.map { ActionPart(key: $0.key, refs: $0.refs) }
        blobs += inner.files.map(action.blob)
        open += Self.parts(inner)
      } catch .absent where !part.isTree {
        // Bazel does not store the directories of a tree one by one.
      } catch {
        return reading(of: error, key, believed: true)
      }
    }
    return .found(refs: own.refs, through: parts, blobs: blobs)
  }

  func reading(of failure: CacheContent.Failure, _ key: Bytes, believed: Bool) -> ActionReading {
    switch failure {
    case .absent where believed: .useless("\(key) is not in the cache")
    case .absent: .failed("none of them is there")
    case .tooLong: .useless("\(key) has more than \(Self.maxMessageBytes) bytes")
    case .unusable(let reason): .failed(reason)
    }
  }

  /// A message that cannot be read counts as empty: clients cannot read it either.
  private func contents(of part: Part, _ key: Bytes) async throws(CacheContent.Failure) -> BazelReferences {
    let message = try await source.read(key)
    let bytes = message.readableBytesView
    let found = try? part.isTree ? BazelReferences.of(tree: bytes) : BazelReferences.of(directory: bytes)
    return found ?? BazelReferences()
  }

  private static func keys(_ references: BazelReferences, _ action: BazelKey) -> [Bytes] {
    (references.files + references.trees + references.directories).map(action.blob)
  }

  private static func parts(_ references: BazelReferences) -> [Part] {
    references.trees.map { Part(digest: $0, isTree: true) }
      + references.directories.map { Part(digest: $0, isTree: false) }
  }
}

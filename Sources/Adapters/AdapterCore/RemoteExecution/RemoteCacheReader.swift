import Primitives
import References
import SidecarCore

/// Turns what calls have told into uses of cache entries.
///
/// | key | entry |
/// |---|---|
/// | `cas/HASH` | a blob, in whichever instance of the server |
/// | `ac/HASH`, `INSTANCE/ac/HASH` | the result of an action. It refers to its blobs |
///
/// A directory among an action's outputs is a blob that lists its files. That blob has to be read from the server; its
/// entry then refers to the files.
package struct RemoteCacheReader: Sendable {
  /// A blob that lists others.
  package struct Listing: Hashable, Sendable {
    package enum Kind: Hashable, Sendable {
      /// A message `Tree`, with all files below a directory.
      case tree
      /// A message `Directory`, with files and further directories.
      case directory
    }

    package var kind: Kind
    package var digest: BazelDigest
    package var instance: Bytes
    package var function: DigestFunction

    package init(kind: Kind, digest: BazelDigest, instance: Bytes, function: DigestFunction = DigestFunction()) {
      self.kind = kind
      self.digest = digest
      self.instance = instance
      self.function = function
    }
  }

  package struct Findings: Hashable, Sendable {
    package var uses: [BlobUse] = []
    /// Listings to be read. Each is named once within ten minutes.
    package var listings: [Listing] = []
  }

  private static let listingMemoryMilliseconds: Int64 = 10 * 60_000

  private var knownListings = RecentMemory<BazelDigest>(milliseconds: RemoteCacheReader.listingMemoryMilliseconds)

  package init() {}

  /// - Parameter resultBlob: the name of the action's result, if the server keeps it among its blobs. Deleting that blob
  ///   then deletes the action, so there is no entry `ac/HASH`.
  package mutating func read(
    _ news: RemoteCacheNews, resultBlob: BazelDigest? = nil, at now: Int64
  ) throws(DecodingFailure) -> Findings {
    var findings = Findings()
    findings.uses += news.present.map { Self.use($0, .hit) }
    findings.uses += news.stored.map { Self.use($0, .registration) }
    if let action = news.action {
      let references = try BazelReferences.of(actionResult: action.result)
      let key = resultBlob.map(Self.key) ?? Self.key(of: action)
      let size = resultBlob?.sizeBytes ?? Int64(action.result.count)
      if let key { Self.register(key, sizeBytes: size, with: references, in: &findings) }
      add(references, action.instance, action.function, to: &findings, at: now)
    }
    return findings
  }

  /// - Parameter bytes: the contents of `listing`.
  package mutating func read(
    _ bytes: [UInt8], of listing: Listing, at now: Int64
  ) throws(DecodingFailure) -> Findings {
    var findings = Findings()
    let references =
      switch listing.kind {
      case .tree: try BazelReferences.of(tree: bytes)
      case .directory: try BazelReferences.of(directory: bytes)
      }
    Self.register(Self.key(listing.digest), sizeBytes: listing.digest.sizeBytes, with: references, in: &findings)
    add(references, listing.instance, listing.function, to: &findings, at: now)
    return findings
  }

  /// What a message refers to also counts as used by itself, because some of it may not be known.
  private mutating func add(
    _ references: BazelReferences, _ instance: Bytes, _ function: DigestFunction, to findings: inout Findings,
    at now: Int64
  ) {
    let listings =
      references.trees.map { Listing(kind: .tree, digest: $0, instance: instance, function: function) }
      + references.directories.map { Listing(kind: .directory, digest: $0, instance: instance, function: function) }
    for listing in listings where !knownListings.contains(listing.digest, at: now) {
      knownListings.insert(listing.digest, at: now)
      findings.listings.append(listing)
    }
    findings.uses += Self.blobs(references).map { Self.use($0, .hit) }
  }

  private static func register(
    _ key: Bytes, sizeBytes: Int64, with references: BazelReferences, in findings: inout Findings
  ) {
    let carried = CarriedReferences(blobs(references).map(Self.key), of: key)
    for carrier in carried.carriers {
      findings.uses.append(BlobUse(key: carrier.key, sizeBytes: nil, refs: carrier.refs, report: .registration))
    }
    findings.uses.append(BlobUse(key: key, sizeBytes: sizeBytes, refs: carried.refs, report: .registration))
  }

  private static func blobs(_ references: BazelReferences) -> [BazelDigest] {
    references.trees + references.directories + references.files
  }

  /// A listing could not be read: it is named again at the next use.
  package mutating func forget(_ listing: Listing) { knownListings.remove(listing.digest) }

  // MARK: Keys

  private static func use(_ digest: BazelDigest, _ report: BlobUse.Report) -> BlobUse {
    BlobUse(key: key(digest), sizeBytes: digest.sizeBytes, report: report)
  }

  private static func key(_ digest: BazelDigest) -> Bytes { Bytes("cas/") + digest.hash }

  private static func key(of action: RemoteCacheNews.Action) -> Bytes? {
    let folder = action.instance.isEmpty ? Bytes() : action.instance + Bytes("/")
    return action.digest.map { folder + Bytes("ac/") + $0.hash }
  }
}

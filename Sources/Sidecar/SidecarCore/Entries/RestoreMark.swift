import Primitives

/// Says that a cache has been restored, and that its server has not listed all its blobs since.
///
/// The entries of a backup include blobs that were deleted after it. Beside the listed blobs, they would make a store look too
/// large. So the size limit waits for the list, and then the entries that the list lacks stop counting.
///
/// While a list arrives, each entry that it names is written. So the store knows what is listed, through whichever sidecar.
/// All times are those of the store's clock.
package enum RestoreMark: Hashable, Sendable {
  case awaitingList
  case listing(Listing)

  package struct Listing: Hashable, Sendable {
    /// The store's revision before the first listed blob.
    package let revision: Int64
    package let beganMilliseconds: Int64
    /// When the list was last known to go on; nil if the server has no list.
    var heardMilliseconds: Int64?
    /// The sender has announced the list, and so will tell its end. A janitor or an import does neither.
    package fileprivate(set) var isAnnounced = false

    fileprivate func goesOn(at now: Int64) -> Bool {
      guard let heardMilliseconds else { return false }
      return now - heardMilliseconds < RestoreMark.stallMilliseconds
    }
  }

  package enum News: Hashable, Sendable {
    case announcement
    case blobs
    case noList
  }

  /// How long the size limit waits for a list to begin, once a server is there.
  private static let startMilliseconds: Int64 = 15_000
  private static let stallMilliseconds: Int64 = 60_000
  private static let longestListMilliseconds: Int64 = 30 * 60_000
  /// A list that goes on is noted in the store this often.
  private static let beatMilliseconds: Int64 = 10_000
  private static let version: UInt8 = 1

  /// `serverSince` is nil while nothing deletes or uploads blobs. The wait then costs nothing.
  package func holdsSizeLimit(serverSince: Int64?, at now: Int64) -> Bool {
    switch self {
    case .awaitingList: now - (serverSince ?? now) < Self.startMilliseconds
    case .listing(let list): list.goesOn(at: now) && now - list.beganMilliseconds < Self.longestListMilliseconds
    }
  }

  /// Nil unless the blobs that are adopted now belong to the first list.
  package func firstList(at now: Int64) -> Listing? {
    guard case .listing(let list) = self, list.isAnnounced || list.goesOn(at: now) else { return nil }
    return list
  }

  package func taking(_ news: News, revision: Int64, at now: Int64) -> RestoreMark {
    var list = Listing(revision: revision, beganMilliseconds: now)
    if case .listing(let running) = self { list = running }
    switch news {
    case .announcement:
      list.isAnnounced = true
      list.heardMilliseconds = now
    case .blobs:
      let belongsToList: Bool = self == .awaitingList || firstList(at: now) != nil
      let isBeatDue: Bool = list.heardMilliseconds.map { now - $0 >= Self.beatMilliseconds } ?? true
      if belongsToList, isBeatDue { list.heardMilliseconds = now }
    case .noList: list.heardMilliseconds = nil
    }
    return .listing(list)
  }

  // MARK: The stored value
  //
  //   version u8 · is listing u8 · of a listing: revision signed · began signed · is announced u8 · is heard u8 · heard signed, if so

  package func encoded() -> Bytes {
    var writer = ByteWriter()
    writer.writeByte(Self.version)
    writer.writeBool(self != .awaitingList)
    if case .listing(let list) = self {
      writer.writeSigned(list.revision)
      writer.writeSigned(list.beganMilliseconds)
      writer.writeBool(list.isAnnounced)
      writer.writeBool(list.heardMilliseconds != nil)
      if let heard = list.heardMilliseconds { writer.writeSigned(heard) }
    }
    return Bytes(writer.bytes)
  }

  package init(decoding bytes: Bytes) throws(DecodingFailure) {
    var reader = ByteReader(bytes.array)
    let version: UInt8 = try reader.readByte()
    guard version == Self.version else { throw .unknownVersion(UInt64(version)) }
    self = .awaitingList
    if try reader.readBool() {
      var list = Listing(revision: try reader.readSigned(), beganMilliseconds: try reader.readSigned())
      list.isAnnounced = try reader.readBool()
      if try reader.readBool() { list.heardMilliseconds = try reader.readSigned() }
      self = .listing(list)
    }
    try reader.finish()
  }
}

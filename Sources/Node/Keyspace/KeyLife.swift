import Primitives

/// The data that a key's next version takes over from the latest one, so that a put need not read that version: the
/// create revision, the number of versions since, and whether the latest has a lease (the lease's ID is only in the
/// version itself).
///
/// Unknown for a key from a loaded state until its record is read.
struct KeyLife: Sendable {
  static let unknown = KeyLife(createRevision: 0, version: 0, hasLease: false)

  let createRevision: Int64
  private let tagged: UInt64

  /// - Parameter version: 1 for the first version; below 2^63.
  init(createRevision: Int64, version: Int64, hasLease: Bool) {
    self.createRevision = createRevision
    tagged = UInt64(version) << 1 | (hasLease ? 1 : 0)
  }

  init(_ record: KeyRecord) {
    self.init(createRevision: record.createRevision, version: record.version, hasLease: record.lease != 0)
  }

  var version: Int64 { Int64(tagged >> 1) }
  var hasLease: Bool { tagged & 1 == 1 }
  var isKnown: Bool { createRevision != 0 }

  /// The life of the next version that is put.
  func next(hasLease: Bool) -> KeyLife {
    isKnown ? KeyLife(createRevision: createRevision, version: version + 1, hasLease: hasLease) : .unknown
  }
}

/// A life in 8 bytes: the create revision is stored as the distance to the version's main revision. A life that does not
/// fit becomes unknown, so that each change of the key reads its record.
struct PackedLife: Sendable {
  private let createDistance: UInt32
  /// The version, doubled, plus 1 if there is a lease; 0 when the life is unknown.
  private let tagged: UInt32

  /// - Parameter main: the main revision of the version whose life it is.
  init(_ life: KeyLife, at main: Int64) {
    if life.isKnown, let distance = UInt32(exactly: main - life.createRevision), life.version <= UInt32.max >> 1 {
      createDistance = distance
      tagged = UInt32(life.version) << 1 | (life.hasLease ? 1 : 0)
    } else {
      (createDistance, tagged) = (0, 0)
    }
  }

  func life(at main: Int64) -> KeyLife {
    if tagged == 0 { return .unknown }
    return KeyLife(createRevision: main - Int64(createDistance), version: Int64(tagged >> 1), hasLease: tagged & 1 == 1)
  }
}

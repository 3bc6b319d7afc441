import Primitives

/// Versions that are no longer in memory: those below some ordinal, at one point in time. An archive does not change
/// while it is held, whatever is committed meanwhile. Releasing it frees the storage that only it could see.
///
/// Reads do not fail. If a version that the index refers to is missing or has a wrong checksum, the store is damaged,
/// and the process stops with a clear message.
package protocol VersionArchive: AnyObject, Sendable {
  /// The version stored at `ordinal`, which must exist.
  func version(at ordinal: UInt64) -> StoredVersion

  /// The lease of the version stored at `ordinal`, which must exist. Override it if the value need not be copied.
  func lease(at ordinal: UInt64) -> LeaseID

  /// Visits the versions below ordinal `end` made at main revision `main` or later, in order, until `body` returns
  /// false. Returns whether it reached the end.
  func forEachVersion(from main: Int64, below end: UInt64, _ body: (UInt64, StoredVersion) -> Bool) -> Bool

  /// Like the method above, but starts at ordinal `start`, whose version has main revision `main` or a later one. Used
  /// to resume a walk within a revision. Override it if ordinals can be found directly.
  func forEachVersion(
    at start: UInt64, from main: Int64, below end: UInt64, _ body: (UInt64, StoredVersion) -> Bool
  ) -> Bool
}

extension VersionArchive {
  package func lease(at ordinal: UInt64) -> LeaseID { version(at: ordinal).lease }

  package func forEachVersion(
    at start: UInt64, from main: Int64, below end: UInt64, _ body: (UInt64, StoredVersion) -> Bool
  ) -> Bool {
    forEachVersion(from: main, below: end) { ordinal, version in ordinal < start || body(ordinal, version) }
  }
}

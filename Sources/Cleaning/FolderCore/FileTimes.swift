import SpaceRule

/// The times of a file, or the latest ones in a directory, in milliseconds since 1970.
package struct FileTimes: Hashable, Sendable {
  /// The times that a backup or a scanner changes, too.
  package enum Touch: Hashable, Sendable, CaseIterable {
    case access
    case change
  }

  /// When reading a file changes its access time.
  package enum Recording: Hashable, Sendable {
    case always
    /// `relatime`: only if the access time is not later than the last change, or is a day old.
    case daily
    case never
  }

  /// How old a file is taken to be that has no entry yet.
  package enum Age: Sendable {
    /// By its last read or write.
    case byUse
    /// Also by its last change: a restored or copied file has old times, but has only just arrived.
    case byArrival
    case new
  }

  package static let none = FileTimes(modified: 0, accessed: 0, changed: 0)
  package static let dayMilliseconds: Int64 = 86_400_000

  package var modified: Int64
  package var accessed: Int64
  package var changed: Int64
  /// Whether the access time is later than the last change of the file and its attributes, be it by a nanosecond.
  package var isReadSinceChange: Bool
  /// In a directory, the latest `lastRead` of its files, or 0. A file that was written after it has a later access time.
  var lastReadInside: Int64 = 0
  /// When an earlier process of Leasehold has read the file under `relatime`, or 0. That is not a use, and is not in `accessed`.
  /// But like any read, it hides those of the next day.
  package var ownRead: Int64 = 0
  /// When the file got a date from an archive, which says nothing about its use here; otherwise 0.
  package var unpacked: Int64 = 0
  /// Reading this file leaves no trace, whatever the mount's options say.
  package var hidesReads = false
  /// Nil unless one of the times lies in the future. It then stands for them in the order of use, but never for an expiry.
  package var pastUse: Int64?

  package init(modified: Int64, accessed: Int64, changed: Int64, isReadSinceChange: Bool = false) {
    self.modified = modified
    self.accessed = accessed
    self.changed = changed
    self.isReadSinceChange = isReadSinceChange
  }

  /// A modification time after the last change was set by hand, as nginx does by an upload's `Date`.
  package var written: Int64 { min(modified, changed) }

  package subscript(touch: Touch) -> Int64 { touch == .access ? accessed : changed }

  /// Whether this time is later than the last write.
  package func shows(_ touch: Touch) -> Bool { touch == .access ? isReadSinceChange : changed > modified }

  /// The latest access time that a read has set, and no write or change has followed; nil if there is none.
  package var lastRead: Int64? {
    if isReadSinceChange { return ownRead == 0 ? accessed : max(accessed, ownRead) }
    let latest = max(lastReadInside, ownRead)
    return latest == 0 ? nil : latest
  }

  /// The latest moment at which the file may have been read or written; nil if reads leave no trace.
  package func lastUse(_ recording: Recording) -> Int64? {
    guard recording != .never, !hidesReads else { return nil }
    guard recording == .daily, let lastRead else { return max(written, accessed) }
    return max(written, accessed, lastRead + Self.dayMilliseconds)
  }

  /// Sets `pastUse` to the latest time that the clock has reached.
  /// Without leases, nothing else dates a use, and a file that is a little ahead is most likely one of the newest.
  /// That does not hold for a date that was set by hand, as by an archive from another time zone.
  package mutating func noteFutureTimes(at now: Int64, hasLeases: Bool) {
    let isDatedByHand = modified > changed && accessed <= modified
    let tolerance = hasLeases || isDatedByHand ? FutureTime.toleranceMilliseconds : Self.dayMilliseconds
    guard FutureTime.isAhead(max(accessed, changed), of: now, by: tolerance) else { return }
    let past = [accessed, written, changed].filter { !FutureTime.isAhead($0, of: now, by: tolerance) }
    pastUse = past.max() ?? FutureTime.rank(of: max(accessed, written))
  }

  /// The `pastUse` of both together. A time in the future must not hide a real use of the other file.
  func pastUse(with other: FileTimes) -> Int64? {
    guard pastUse != nil || other.pastUse != nil else { return nil }
    return [self, other].map { $0.pastUse ?? max($0.accessed, $0.written, $0.unpacked) }.max()
  }

  /// Counts the last use of another file as a read of this one, if that use is later.
  package mutating func takeLaterUse(of other: FileTimes, _ recording: Recording) {
    pastUse = pastUse(with: other)
    guard let own = lastUse(recording), let others = other.lastUse(recording), others > own else { return }
    accessed = max(other.accessed, other.written)
    isReadSinceChange = other.isReadSinceChange
  }

  /// Whether any read has left a trace.
  package var showsRead: Bool { isReadSinceChange || accessed > modified }
}

extension FileTimes {
  /// The times of a file for which each use of the other one counts.
  package func joined(with other: FileTimes) -> FileTimes {
    var times = other.accessed > accessed ? other : self
    times.modified = max(written, other.written)
    times.changed = max(changed, other.changed)
    times.unpacked = max(unpacked, other.unpacked)
    times.ownRead = max(ownRead, other.ownRead)
    times.hidesReads = hidesReads || other.hidesReads
    times.pastUse = pastUse(with: other)
    return times
  }

  /// A file counts as used a millisecond after those that need it, so that a size limit takes these first.
  package var justAfter: FileTimes {
    var times = self
    times.modified += 1
    times.accessed += 1
    times.changed += 1
    times.pastUse? += 1
    if unpacked != 0 { times.unpacked += 1 }
    return times
  }
}

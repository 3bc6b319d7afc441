/// Says when `clean` reads another user's results and narinfo files. Such a read sets the access time, which the next run takes
/// for a use. If each run read them, none would ever expire.
package enum TracedReads: Sendable {
  /// The access times do not decide, or a store takes over from them.
  case always
  /// Only in a run that needs space, or that finds one of them overdue. All that the last such run has read and nobody has used
  /// since has expired by then.
  case whenDue
  /// It must not change what a later run deletes.
  case preview
  /// This run cannot delete them, so nothing would end its reads.
  case never

  /// Why all files of the cache stay; nil if its referrers are to be read.
  package func objection(isDue: Bool) -> KeepReason? {
    switch self {
    case .always: nil
    case .whenDue: isDue ? nil : .referrersReadLater
    case .preview: isDue ? .referrersNotRead : .referrersReadLater
    case .never: .referrersNotRead
    }
  }
}

import FolderCore

extension CacheFolder {
  /// The files that refer to an entry are deleted with it, so a pin or a recent use of one of them keeps the entry.
  func complete(_ facts: inout EntryFacts, withPointers pointers: [FolderPath]) {
    guard !pointers.isEmpty else { return }
    var referrers = FolderEntry(facts.entry.path)
    referrers.parts = pointers.map { (0, $0) }
    if hasPin(referrers) { facts.request.isPinned = true }
    let uses = pointers.map { tracker?.lastUse(of: $0) } + [facts.reportedUseMilliseconds]
    facts.reportedUseMilliseconds = uses.compactMap(\.self).max()
    guard facts.entry.membership?.nixCache != nil, !facts.ignoresTimes else { return }
    // The entry has the times that its narinfo files had some seconds ago, and a push may have read one since.
    let reads = pointers.compactMap { try? root.times(of: root.status($0)).accessed }
    if reads.contains(where: { $0 > facts.entry.times.accessed }) { facts.hasUnreportedUse = true }
  }
}

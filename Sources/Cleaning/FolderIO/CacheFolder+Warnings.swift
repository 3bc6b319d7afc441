import FolderCore

extension CacheFolder {
  /// Whether the report has entries that neither a profile nor a tag speaks for.
  package func restsOnUsersWord(_ report: CleaningReport) -> Bool {
    guard let rest = report.restOfRoot, rest.all.entries > 0 else { return false }
    return rules.settings.unit != .marker(FolderRules.cacheTag) && !root.isTagged([])
  }

  /// Why the times of these files may miss a use, where Leasehold can only suspect it.
  package var mountWarning: String? {
    let mount = root.mount
    guard !rules.settings.ignoresTimes, mount.recording != .never else { return nil }
    if !mount.isLocal {
      return
        "\(root.path) is on \(mount.type), where a read from a client's cache leaves no trace. Entries in use may look unused."
    }
    guard mount.mayClone else { return nil }
    return
      "\(root.path) is on \(mount.type), where `cp` and installers may clone a file without a trace. Entries that are only "
      + "copied may look unused; `leasehold watch` and `leasehold clean DIR -- COMMAND` see such uses."
  }

  /// The same as `mountWarning` after a pass, which may also have found that no read is recorded at all.
  package func timeWarnings(after report: CleaningReport) -> [String] {
    if let mountWarning { return [mountWarning] }
    guard !report.showsReads, !rules.settings.ignoresTimes else { return [] }
    return [
      """
      No entry in \(root.path) has an access time that shows a read. If programs read it through a read-only or \
      noatime mount, entries in use look unused.
      """
    ]
  }
}

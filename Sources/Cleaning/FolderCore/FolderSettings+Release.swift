import ToolProfiles

/// All that depends on the release whose rules a folder follows. A new way to delete is never on by default for an
/// existing set-up.
extension FolderSettings {
  /// Whether what goes since that release still stays here, because the user has not set `tools=on`.
  func awaitsConsent(since first: Release) -> Bool { tools == .auto && release < first }

  /// Whether what only a profile makes deletable stays: checkouts, links and read-only folders in a tool's entries.
  var awaitsConsentToProfiles: Bool { awaitsConsent(since: .v04) }

  /// Whether empty folders and dangling links go.
  var dropsDebris: Bool { release >= .v04 || tools == .on }

  /// Whether a size limit that was set at that time counted lengths instead of blocks.
  package var hadLimitOnLengths: Bool { release < .v04 }

  /// The same for any limit, in another process than the store's.
  package var countsLengthsAwayFromStore: Bool { release < .v06 }

  package var dropsAbandonedUploads: Bool { release >= .v06 }

  /// The entries of an existing set-up keep their keys.
  package var groupsSmallFolders: Bool { mayGroupSmallFolders && release >= .v06 }

  /// Whether a folder in `node_modules/.cache` is a cache of its own when the user names it.
  package var admitsCachesInPackages: Bool { !awaitsConsent(since: .v07) }

  /// Whether the few files between installed programs stay with them.
  package var keepsRestOfPrograms: Bool { release >= .v07 }
}

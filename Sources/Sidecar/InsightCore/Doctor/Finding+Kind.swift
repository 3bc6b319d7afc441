extension Finding {
  /// What is wrong, for scripts and alerts. A test provokes each kind, and mends it by its remedy.
  package enum Kind: String, Hashable, Sendable, CaseIterable {
    case noReports = "no-reports"
    case failingSource = "failing-source"
    case deafSidecar = "deaf-sidecar"
    case unreadableReferences = "unreadable-references"
    case noSubscriber = "no-subscriber"
    case absentSubscriber = "absent-subscriber"
    case parkedEvictions = "parked-evictions"
    case sharedName = "shared-name"
    case noFiles = "no-files"
    case stuckJanitor = "stuck-janitor"
    case fullCacheDisk = "full-cache-disk"
    case uncleanedFolder = "uncleaned-folder"
    case unknownFiles = "unknown-files"
    case lateEviction = "late-eviction"
    case impossibleLimit = "impossible-limit"
    case refusedReload = "refused-reload"
    case differentSettings = "different-settings"
    case silentStore = "silent-store"
    case refusedWrites = "refused-writes"
    case fullDataDisk = "full-data-disk"
    case memberDown = "member-down"
    case corruptMember = "corrupt-member"
    case clonedSidecar = "cloned-sidecar"
    case unusableCertificate = "unusable-certificate"
    case expiringCertificate = "expiring-certificate"
    case differentRevocations = "different-revocations"
    case wrongClock = "wrong-clock"
    case foreignValue = "foreign-value"
    case failingCallback = "failing-callback"
    case oldRelease = "old-release"

    /// The kinds that one process can judge without asking others, and that have no metric of their own.
    package static let inMetrics: [Kind] = [
      .unreadableReferences, .sharedName, .refusedReload, .refusedWrites, .fullDataDisk, .clonedSidecar,
      .unusableCertificate, .failingCallback, .impossibleLimit,
    ]
  }

  /// A `Mark`, with the kind of a fault.
  package enum Verdict: Hashable, Sendable {
    case well
    case note
    case fault(Kind)
  }

  package var mark: Mark {
    switch verdict {
    case .well: .well
    case .note: .note
    case .fault: .fault
    }
  }

  /// Nil unless this is a fault.
  package var kind: Kind? { if case .fault(let kind) = verdict { kind } else { nil } }
}

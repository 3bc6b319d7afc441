import BoltFormat
import Keyspace
import Primitives

/// What is in the database of an etcd member, found without holding it: versions and leases are read once and dropped.
package struct EtcdFileSummary: Hashable, Sendable {
  package fileprivate(set) var revision: Int64
  /// -1 before the first compaction.
  package fileprivate(set) var compactedRevision: Int64
  package fileprivate(set) var keyCount = 0
  package fileprivate(set) var leaseCount = 0
  /// `Keyspace.hash` of the newest revision.
  package fileprivate(set) var hash: UInt32 = 0

  /// Returns nil for a file with an unfinished compaction: which versions count is then known only when all are read.
  package static func read(_ source: some BoltSource) throws(EtcdFileFailure) -> EtcdFileSummary? {
    try EtcdFileReader.summary(of: source)
  }

  fileprivate init(_ span: RevisionSpan) {
    revision = span.current
    compactedRevision = span.compacted
  }

  /// Compaction leaves the newest version of each key that exists. From there on, a key begins with version 1 and ends
  /// with a tombstone.
  fileprivate mutating func count(_ version: StoredVersion) {
    let isCompacted = version.revision.main <= compactedRevision
    if version.kind == .put {
      if isCompacted || version.version == 1 { keyCount += 1 }
    } else if !isCompacted {
      keyCount -= 1
    }
  }

  /// Whether readers can see the version: an old tombstone says nothing about keys without history.
  fileprivate func keeps(_ version: StoredVersion) -> Bool {
    version.kind == .put || version.revision.main >= compactedRevision
  }
}

extension EtcdFileReader {
  fileprivate static func summary(of source: Source) throws(EtcdFileFailure) -> EtcdFileSummary? {
    let file = try wrap { () throws(BoltFailure) in try BoltFile(source) }
    guard let bucket = try wrap({ () throws(BoltFailure) in try file.bucket(EtcdBucket.versions) }) else {
      throw .missing(bucket: EtcdBucket.versions)
    }
    let span = try revisions(of: bucket, in: file)
    guard !span.isCompacting else { return nil }
    let ours = try readOurs(in: file, span)
    var summary = EtcdFileSummary(span)
    var (versionsChecksum, leasesChecksum): (UInt32, UInt32) = (0, 0)
    var hash = VersionsHash()
    try forEach(in: EtcdBucket.versions, file) { (key, value) throws(DecodingFailure) in
      if ours != nil { versionsChecksum = checksum(key, value, versionsChecksum) }
      guard let version = try version(key, value), summary.keeps(version) else { return }
      hash.add(version)
      summary.count(version)
    }
    try forEach(in: EtcdBucket.leases, file) { (key, value) throws(DecodingFailure) in
      if ours != nil { leasesChecksum = checksum(key, value, leasesChecksum) }
      summary.leaseCount += 1
    }
    if let ours, ours.versionsChecksum != versionsChecksum { throw wrongChecksum(of: EtcdBucket.versions) }
    if let ours, ours.leasesChecksum != leasesChecksum { throw wrongChecksum(of: EtcdBucket.leases) }
    summary.hash = hash.value
    return summary
  }
}

/// All limits of the product in one place. Names end in their unit.
package enum Limits {
  // etcd's request limits
  /// The default of `--max-request-bytes`.
  package static let maxRequestBytes = 1_572_864
  /// The largest `--max-request-bytes`. A request becomes one log record, in which a transaction of many tiny
  /// operations takes up to twice its bytes.
  package static let maxConfiguredRequestBytes = maxWALRecordBytes / 2
  /// The allowance for the gRPC envelope: larger messages are rejected.
  package static let grpcOverheadBytes = 512 * 1024
  /// The default of `--max-txn-ops`.
  package static let maxTxnOperations = 128
  /// Nesting of transactions, the outermost included. Protobuf's limit of 100 nested messages is reached first, since
  /// each level takes two messages.
  package static let maxTransactionDepth = 64

  // Leases
  /// The longest TTL that etcd grants.
  package static let maxLeaseTTLSeconds: Int64 = 9_000_000_000
  /// The longest time for which the lease clock may go unrecorded while leases exist and nothing else is proposed.
  package static let leaseClockPersistIntervalMilliseconds: Int64 = 1_000
  /// Leases and keys that one expiry command may remove. A leader that serves callers proposes fewer (`BackgroundPace`).
  package static let maxExpiredUnitsPerCommand = 8_192
  /// Leases in one request to Leasehold's own lease service.
  package static let maxLeasesPerNativeRequest = 10_000
  /// Leases with a key that one request may grant. All of them share one revision and one acquisition of the state's
  /// lock.
  package static let maxPutsPerNativeRequest = 1_000

  // Consensus
  /// Bytes of proposals that wait for the log. Above this limit, proposals are rejected with `too many requests`.
  package static let maxProposalBacklogBytes = 64 * 1024 * 1024
  package static let maxProposalBacklog = 65_536
  /// Bytes of commands that are packed into one log entry.
  package static let maxEntryBytes = 4 * 1024 * 1024
  /// The most of the log that a member keeps in memory for lagging members after the engine has stored it.
  package static let keptLogBytes: Int64 = 64 * 1024 * 1024
  /// The same while a snapshot is being sent to a lagging member.
  package static let maxKeptLogBytes: Int64 = 512 * 1024 * 1024

  // Members
  /// etcd's default: a learner costs the leader as much as a voter and does not count towards the quorum.
  package static let maxLearners = 1
  /// IDs of removed members that stay blocked. New IDs have 64 bits, so a removed ID does not recur by chance.
  package static let maxRemovedMembers = 256

  // Peers
  /// The payload of one frame: the largest log record plus the fields around an entry.
  package static let maxPeerFrameBytes = maxWALRecordBytes + 1024 * 1024
  /// The same for connections that carry only small messages: heartbeats and snapshot chunks.
  package static let maxSmallPeerFrameBytes = 1024 * 1024
  /// The same for peers that are not yet authenticated.
  package static let maxPeerHandshakeBytes = 64 * 1024
  /// Entries of one append message: a decoded entry takes more memory than its bytes.
  package static let maxPeerMessageEntries = 262_144
  /// Messages and bytes queued for one connection. Above the limit new ones are dropped; Raft repeats the important
  /// ones.
  package static let maxUrgentBacklogMessages = 4_096
  package static let maxUrgentBacklogBytes = 4 * 1024 * 1024
  package static let maxBulkBacklogMessages = 16_384
  package static let maxBulkBacklogBytes = 128 * 1024 * 1024
  /// Senders that are accepted although this member does not know them yet.
  package static let maxPeerGuests = 16
  package static let snapshotChunkBytes = 256 * 1024
  /// How far the sender of a snapshot may be ahead of the bytes that the receiver has stored.
  package static let snapshotWindowBytes = 4 * 1024 * 1024

  // Log
  /// Size of a new log's file. Each further one is twice as large, up to `walSegmentBytes`.
  package static let firstWALSegmentBytes = 4 * 1024 * 1024
  package static let walSegmentBytes = 64 * 1024 * 1024
  /// The disk space that a node with caches keeps for its log, and at least for its state, in case a cache fills the disk.
  package static let diskReserveBytes = 8 * 1024 * 1024
  /// The state's reserve is a quarter of its file, and at most this.
  package static let maxStateReserveBytes = 256 * 1024 * 1024
  package static let maxWALRecordBytes = 32 * 1024 * 1024

  /// An encoded membership in a message: enough for some thousand members.
  package static let maxMembershipBytes = 32 * 1024

  // Storage engine
  /// Changes held in memory while a state from another member is built.
  package static let commitAfterBytes = 64 * 1024 * 1024
  /// Changes held in memory by write-behind. Above this limit the engine commits without a pause. A commit writes nearly
  /// all pages that hold keys if its keys are scattered, so a million expired leases fit into one.
  package static let urgentCommitBytes = 192 * 1024 * 1024
  /// The same for the log after the last commit, which a restart has to replay.
  package static let commitAfterLogBytes = 256 * 1024 * 1024
  /// Above this limit proposals wait for the next commit.
  package static let maxUncommittedBytes = 512 * 1024 * 1024

  // Quota
  /// The quota that `--quota-backend-bytes 0` means, as in etcd.
  package static let defaultQuotaBytes: Int64 = 2 * 1024 * 1024 * 1024
  /// Estimated overhead of a put and of a lease beyond their bytes, checked before they are proposed: etcd's figures.
  package static let quotaPutBytes = 256
  package static let quotaLeaseBytes = 64
  /// A member clears its space alarm when it uses less than this share of the quota.
  package static let quotaAlarmEndShare = 0.9

  // Watch
  /// Bytes of events queued for one slow stream. Above this limit its watchers read from history again.
  package static let maxWatchStreamBacklogBytes = 1024 * 1024
  /// The same for all etcd watch streams on one event loop. The streams share this limit, but each gets at least the
  /// minimum.
  package static let maxWatchBacklogBytesPerLoop = 64 * 1024 * 1024
  package static let minWatchStreamBacklogBytes = 64 * 1024
  /// Bytes of applied events queued for one event loop. Above this limit its watches read from history.
  package static let maxWatchInboxBytes = 16 * 1024 * 1024
  package static let maxWatchersPerStream = 10_000

  // Users
  /// Passwords that wait to be hashed. Each takes tens of milliseconds.
  package static let maxWaitingPasswords = 256
  package static let maxTokenBytes = 16 * 1024
  /// Signed tokens whose verification is cached.
  package static let maxKnownTokens = 4_096
  /// Messages that a stream buffers until its caller is authenticated.
  package static let maxEarlyMessages = 1_000

  // HTTP and gRPC
  /// Values of `client-api-version` with a counter of their own: clients may send any value, and each counter stays in
  /// memory.
  package static let maxCountedClientVersions = 16
  package static let maxCountedClientVersionBytes = 32
  package static let maxHTTPBodyBytes = 8 * 1024 * 1024
  package static let maxConcurrentStreams = 1_000

  // Sidecar
  package static let maxCacheKeyBytes = 1_024
  package static let maxEventLineBytes = 64 * 1024
  /// Items under one journal key. A burst of evictions needs few keys, and a chunk stays far below the request limit.
  package static let maxJournalChunkItems = 1_000
  /// The largest size of one blob: the largest file of common file systems. Sums over many blobs may exceed 64 bits.
  package static let maxEntrySizeBytes: Int64 = 1 << 44
  /// The largest blob that ccache's storage helper takes.
  package static let maxStoredBlobBytes: UInt64 = 4 << 30
  package static let maxEntryLabels = 32
  /// Refs and labels of one entry, encoded: the record is rewritten at each change of its state.
  package static let maxEntryAttributeBytes = 256 * 1024
  package static let maxListPage = 1_000
  /// Log lines that wait for the store. Above this limit a lossy hook drops lines.
  package static let maxHookBacklogLines = 100_000
  package static let maxLogLineBytes = 64 * 1024
  package static let maxEntryRefs = 10_000
  /// The shortest first lease of an adopted entry, however long it has been unused: time for its hits to arrive.
  package static let minAdoptedLeaseMilliseconds: Int64 = 10_000
  /// The TTL of a cache, and of `leasehold clean`, unless the user gives another.
  package static let defaultTTLMilliseconds: Int64 = 7 * 86_400_000
  package static let maxSubscriberNameBytes = 128
  package static let eventHeartbeatMilliseconds: Int64 = 15_000
  package static let stalledSubscriberMilliseconds: Int64 = 30_000
  package static let maxDeliveryTries = 20
  package static let maxBatchHitLines = 100_000
  package static let maxPrefixRules = 100
  /// Pins of one cache. Every sidecar holds all of them in memory.
  package static let maxPins = 10_000
  /// Entries visited to find which of the expired entries are still referred to.
  package static let maxReferrerWalk = 20_000
  /// Entries renewed by one hit because its entry refers to them, directly or indirectly.
  package static let maxRefsRenewedByHit = 10_000
  /// Operations of one transaction: etcd's default limit.
  package static let maxStoreOperations = 100
  /// Comparisons that guard an eviction against referring entries, in addition to those that every eviction has. The
  /// total stays within etcd's default limit for nested transactions.
  package static let maxEvictionGuards = 24
  /// Connections to the sidecar's API and event socket together. Further ones are closed at once.
  package static let maxSidecarConnections = 4_096
  /// Open requests of one HTTP/2 connection to the sidecar.
  package static let maxSidecarStreams = 256
  /// The minimum length of bearer tokens: shorter ones could be guessed.
  package static let minBearerTokenBytes = 16
  package static let maxTokenFileBytes = 256 * 1024
  package static let maxConfigFileBytes = 16 * 1024 * 1024
  /// The default of the setting `grace`: how long a deleted file stays in the trash.
  package static let defaultGrace = "2m"
}

import DeliveryCore
import Primitives
import SidecarCore

/// A sidecar's state for `leasehold doctor`: the answer to `GET /v1/doctor`. It holds only facts; `Diagnosis` judges
/// them in the command. Times are durations before the moment at which the checkup was made.
package struct Checkup: Hashable, Sendable {
  /// A log file that is followed, the syslog socket, or a folder that the kernel reports on.
  package struct Hook: Hashable, Sendable {
    package typealias Kind = HookEar.Kind

    package struct Fault: Hashable, Sendable {
      package var reason: String
      package var remedy: String

      package init(reason: String, remedy: String) {
        self.reason = reason
        self.remedy = remedy
      }
    }

    package var kind: Kind
    /// Path of the log file, socket or folder.
    package var source: String
    /// The other machine that has it, which `source` then names too.
    package var machine: String?
    /// The URL prefix in front of the key.
    package var prefix: String
    /// Counted since the sidecar's start.
    package var lines = LineTally()
    /// Time since the last report; nil if none has arrived since the start.
    package var heardMilliseconds: Int64?
    package var fault: Fault?

    package init(_ kind: Kind, source: String, prefix: String) {
      self.kind = kind
      self.source = source
      self.prefix = prefix
    }
  }

  /// A consumer of evictions: a janitor, or a program of the user's own.
  package struct Subscriber: Hashable, Sendable {
    /// The evictions of the cache that wait for this subscriber, and not only for others.
    package enum Backlog: Hashable, Sendable {
      case unknown
      case caughtUp
      case oldest(waitedMilliseconds: Int64)
    }

    package var name: String
    package var isConnected: Bool
    /// Its last connection was to another sidecar. Unless `isConnected`, that one has not said whether it still has it.
    package var isElsewhere = false
    /// The name of that other sidecar, if it is known to run.
    package var sidecar: String?
    /// It has subscribed with `expire=`, as the janitor of a temporary sidecar does.
    package var expires = false
    /// The cache's setting `subscribers` names it, so it cannot be forgotten.
    package var isRequired = false
    package var parked = 0
    package var backlog = Backlog.unknown
    package var callback: CallbackReport?
    /// The time since that report.
    package var callbackAgeMilliseconds: Int64?
    /// Only for a callback of a CI engine, and only if the store has answered.
    package var events: EventBacklog?
    package var janitor: JanitorReport?
    /// Nil if it is not known.
    package var diskVerdict: DiskVerdict?
    /// The time since that report.
    package var toldMilliseconds: Int64?

    package init(name: String, isConnected: Bool) {
      self.name = name
      self.isConnected = isConnected
    }
  }

  package struct Cache: Hashable, Sendable {
    package var name: String
    package var hearing = CacheHearing.State.hears
    /// Other sidecars that receive no reports of this cache.
    package var deafSidecars: [String] = []
    /// Sidecars that have stopped and may come back. Until then they count as deaf.
    package var goneSidecars: [String] = []
    package var ttlMilliseconds: Int64
    package var silenceMilliseconds: Int64?
    /// The policy's `when-deaf`: whether entries stay while usage reports may be missing.
    package var keepsWhenDeaf = true
    /// False until the entries have been counted after the start.
    package var isCounted = true
    package var liveEntries: Int64 = 0
    package var hooks: [Hook] = []
    /// Time since a program last reported a use through the HTTP API; nil if none has since the start.
    package var toldMilliseconds: Int64?
    /// Time since the last report at any sidecar, earlier runs included; nil if there has never been one.
    package var heardMilliseconds: Int64?
    /// See `UnreportedBlobs.count(under:)`.
    package var unreportedBlobs: Int64 = 0
    package var subscribers: [Subscriber] = []
    /// See `WaitingCallbacks`. By name.
    package var waitingCallbacks: [String: CallbackReport] = [:]
    /// Evictions that are not acknowledged. `owedMilliseconds` is how long the oldest has waited.
    package var owed: Int64 = 0
    package var owedMilliseconds: Int64?
    /// The policy's text: `15%`.
    package var freeSpace: String?
    /// The policy's high mark.
    package var highBytes: Int64?
    package var liveBytes: Int64 = 0
    package var limitTrouble = LimitTrouble()
    package var unsizedEntries: Int64 = 0
    package var hasEmitRate = false
    /// Nil if the walk over the entries has not ended in time.
    package var survey: AgeSurvey?
    /// For how long reports were missing since the use of the survey's oldest entry.
    package var missingMilliseconds: Int64 = 0
    /// Nil unless the cache has `refs=bazel` or `nix`.
    package var actions: Actions?
    /// What janitors have found in the cache's folders.
    package var folders: [JanitorCensus] = []
    /// Another machine may have the file of an entry that a folder lacks.
    package var keepsEntriesWithoutFile = false
    /// Temporary sidecars have cleaned folders of this cache in the last days.
    package var hasTemporaryRoots = false
    /// See `sharedSettings(of:)`.
    package var settings: [String: String] = [:]
    /// The configured values that an override hides.
    package var hiddenSettings: [String: String] = [:]
    /// See `CachePolicy.warnings`.
    package var warnings: [String] = []
    package var disagreements: [Disagreement] = []
    /// The members whose sidecars do not have this cache.
    package var lackingMembers: [String] = []

    /// A janitor that adopts has measured every file, so a size of 0 is that of an empty one.
    var hasSizes: Bool {
      folders.contains(where: \.adopts) || CacheTotals.hasSizes(unsized: unsizedEntries, of: liveEntries)
    }

    /// How long the oldest eviction has waited for this subscriber. If that is unknown, the cache's oldest counts.
    func waitedMilliseconds(for subscriber: Subscriber) -> Int64 {
      switch subscriber.backlog {
      case .unknown: owedMilliseconds ?? 0
      case .caughtUp: 0
      case .oldest(let waited): waited
      }
    }

    package init(name: String, ttlMilliseconds: Int64) {
      self.name = name
      self.ttlMilliseconds = ttlMilliseconds
    }
  }

  /// Whether the results of Bazel's actions, or the narinfo files of Nix, can be read.
  package struct Actions: Hashable, Sendable {
    package var rule: CachePolicy.RefsRule
    /// The folder or URL; nil if none is set.
    package var place: String?
    package var unread: Int64
    package var problem: String?

    package init(rule: CachePolicy.RefsRule = .bazel, place: String?, unread: Int64 = 0, problem: String? = nil) {
      self.rule = rule
      self.place = place
      self.unread = unread
      self.problem = problem
    }
  }

  /// The certificates in one file.
  package struct Certificate: Hashable, Sendable {
    package var file: String
    /// Purpose of the certificate: `the client port`.
    package var use: String
    /// Nil for the machine that has made the checkup.
    package var machine: String?
    /// Validity in wall time. If the file holds several certificates, it is that of the relevant one.
    package var beginsMilliseconds: Int64 = 0
    package var endsMilliseconds: Int64 = 0
    /// Why the file or its key cannot be used.
    package var problem: String?

    package init(file: String, use: String) {
      self.file = file
      self.use = use
    }
  }

  package struct Member: Hashable, Sendable {
    package var name: String
    package var isLearner: Bool
    /// How many log entries it has applied fewer than others; nil if it does not answer.
    package var lag: Int64?
    /// With etcd's names.
    package var alarms: [String]
    /// Nil if its sidecar has not answered.
    package var state: MemberState?
    /// Whether Raft's own connection to it is open. That may be so although a new connection fails.
    package var isLinked = false
    /// Why it could not be asked.
    package var problem: String?
    /// Nil if it could not be tested.
    package var testWrite: TestWrite.Outcome?

    var isDown: Bool { lag == nil && !isLinked }
    var hasFailedTestWrite: Bool { testWrite == .hangs || testWrite == .unconfirmed }

    package init(name: String, isLearner: Bool = false, lag: Int64?, alarms: [String] = []) {
      (self.name, self.isLearner, self.lag, self.alarms) = (name, isLearner, lag, alarms)
    }
  }

  package struct Store: Hashable, Sendable {
    /// How long a linearizable read took, which needs a leader and a quorum.
    package var answerMilliseconds: Int64
    /// Why the store did not answer.
    package var problem: String?
    /// Nil unless the store is a node with a quota.
    package var space: StoreSpace?
    /// A node's client URLs on TCP that ask for neither a certificate nor a password.
    package var openURLs: [String] = []
    /// A node cannot write its state file, because the disk is full.
    package var isDiskFull = false
    /// The disks of a node's data.
    package var disks: [DataDisk] = []
    /// Why an etcd has refused this sidecar's last write.
    package var refusedWrite: String?
    /// The sidecar's API lets in certificates that the client port refuses by their names.
    package var isAPIWider = false
    /// What a node's cgroup allows.
    package var memoryLimitBytes: Int64?

    package init(answerMilliseconds: Int64, problem: String?) {
      self.answerMilliseconds = answerMilliseconds
      self.problem = problem
    }
  }

  /// The member or attached sidecar that has made the checkup; nil on an external etcd.
  package var name: String?
  /// The sidecar's wall clock.
  package var wallMilliseconds: Int64
  package var runningMilliseconds: Int64
  /// How far the wall clock was moved while the sidecar ran.
  package var clockShiftMilliseconds: Int64
  /// The event socket's path.
  package var events: String
  package var store: Store
  /// Empty on an external etcd.
  package var members: [Member] = []
  package var caches: [Cache] = []
  package var attached: [Attached] = []
  /// The versions of the running members and sidecars that `OldestRelease` excludes, by name.
  package var oldReleases: [String: String] = [:]
  package var certificates: [Certificate] = []
  package var revocationFiles: [RevocationFile] = []
  package var refusedClients: [RefusedClient] = []
  /// Lines at the syslog socket that match no cache.
  package var strayLines = LineTally()
  /// How many datagrams may wait in the syslog socket, if they are fewer than `enoughDatagrams`.
  package var shortQueue: Int?
  /// Why sockets of this process that were removed cannot be made again.
  package var lostSockets: [String] = []
  /// In the container image, a remedy can rely neither on systemd nor on the folder of `cluster init`.
  package var isInImage = false
  /// Why the last reload of the configuration was refused.
  package var refusedReload: String?
  package var configDifference: ConfigDifference?
  package var listeners = Listeners()
  /// The subscribers' names that programs take from each other, each with the machines at which that happens.
  package var sharedNames: [String: String] = [:]
  /// Keys of the store whose values the sidecar cannot read.
  package var foreignKeys: [String] = []

  package static let enoughDatagrams = 128

  package init(
    wallMilliseconds: Int64, runningMilliseconds: Int64, clockShiftMilliseconds: Int64, events: String, store: Store
  ) {
    self.wallMilliseconds = wallMilliseconds
    self.runningMilliseconds = runningMilliseconds
    self.clockShiftMilliseconds = clockShiftMilliseconds
    self.events = events
    self.store = store
  }
}

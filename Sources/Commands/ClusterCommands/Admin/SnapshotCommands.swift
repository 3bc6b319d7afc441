import ArgumentParser
import ClusterNode
import CommandSupport
import FoundationEssentials
import Glibc
import HostSupport
import LeaseholdNodeAccess
import LeaseholdServiceSupport
import LeaseholdSettings
import LogStorage
import PKI
import Primitives
import TextFormats

/// `leasehold snapshot`: writes and reads the files of `etcdctl snapshot save`, from a node or from etcd.
package struct SnapshotCommand: ParsableCommand {
  package static let configuration = CommandConfiguration(
    commandName: "snapshot", abstract: "Save, check or restore a snapshot file.",
    discussion:
      """
      Snapshot files have the format that `etcdctl snapshot save` writes, and may come from a Leasehold node or from \
      etcd. etcd's tools accept files from either source.
      """,
    subcommands: [SnapshotSaveCommand.self, Status.self, Restore.self])

  package struct Status: ParsableCommand {
    package static let configuration = CommandConfiguration(
      commandName: "status", abstract: "Check a snapshot file and say what is in it.")

    @Argument(help: "The snapshot file.")
    var file: String
    @OptionGroup var output: ReportFormat

    package init() {}

    package func run() throws {
      let summary = try SnapshotSummary(of: SnapshotFile(path: file))
      try output.show([
        ("hash", .text(String(summary.hash, radix: 16))), ("revision", .number(summary.revision)),
        ("compactRevision", .number(summary.compactRevision)), ("totalKey", .number(Int64(summary.keyCount))),
        ("totalLease", .number(Int64(summary.leaseCount))), ("totalSize", .number(Int64(summary.sizeBytes))),
      ])
    }
  }

  package struct Restore: ParsableCommand {
    package static let configuration = CommandConfiguration(
      commandName: "restore", abstract: "Make a new member's data directory out of a snapshot file.",
      discussion: """
        The member starts a new cluster with the keys, leases, users and roles in the snapshot, which may come from \
        etcd.
        Leases keep their remaining time. Leases from etcd restart with their full TTL, unless etcd has saved lease \
        checkpoints.
        Run this command for each member of the new cluster, with the same snapshot and that member's --config-file. \
        Without a config file, give the same --initial-cluster each time, and start each member with the --name and \
        --initial-… flags that you used to restore it.
        """)

    /// A first start makes the log and the reserves.
    private static let startBytes: Int64 = 32 << 20
    private static let usualName = "default"
    private static let usualToken = "etcd-cluster"
    private static let usualPeerURL = "http://localhost:2380"

    @Argument(help: "The snapshot file, or - for standard input.")
    var file: String
    @Option(
      help: """
        The member's config file, which gives its name, data directory, token and peer URLs. The members are then those \
        in the snapshot, unless --initial-cluster names others.
        """)
    var configFile: String?
    @Option(
      help:
        "The directory to make; it must not exist, or be empty (default: NAME.etcd, or that of the container image).")
    var dataDir: String?
    @Option(help: "The member's name.")
    var name: String = Self.usualName
    @Option(help: "The initial members, as a comma-separated list of name=peerURL (default: this member alone).")
    var initialCluster: String?
    @Option(help: "The cluster's token.")
    var initialClusterToken: String = Self.usualToken
    @Option(help: "The member's peer URLs, as a comma-separated list.")
    var initialAdvertisePeerUrls: String = Self.usualPeerURL
    @Option(
      help: """
        Increase the revision by this amount, so that clients that have seen revisions newer than the snapshot never \
        see a revision twice. All earlier history is marked as compacted. 0 leaves the revision unchanged.
        """)
    var bumpRevision: Int64 = SnapshotRestore.defaultRevisionBump
    @Flag(help: "Accept a file whose SHA-256 is wrong or missing. The checksums inside the file are still verified.")
    var skipHashCheck = false
    @Flag(
      help:
        """
        Has no effect, because --bump-revision always marks the history as compacted. The flag is accepted because \
        etcdutl requires it.
        """
    )
    var markCompacted = false

    package init() {}

    package func validate() throws {
      if name.isEmpty { throw ValidationError("--name must not be empty") }
      if bumpRevision < 0 { throw ValidationError("--bump-revision must not be negative: revisions never go back") }
      if markCompacted, bumpRevision == 0 { throw ValidationError("--mark-compacted needs a --bump-revision above 0") }
      if configFile != nil, dataDir != nil || hasIdentityFlags {
        throw ValidationError(
          "--config-file gives --name, --data-dir, --initial-cluster-token and --initial-advertise-peer-urls: leave them out"
        )
      }
    }

    private func configurationOfFlags() throws -> NodeConfiguration {
      let urls = try initialAdvertisePeerUrls.split(separator: ",").map {
        try InitialCluster.peerURL(String($0), setting: "--initial-advertise-peer-urls")
      }
      var configuration = NodeConfiguration(
        name: name, dataDirectory: dataDir ?? "\(name).etcd", clusterToken: initialClusterToken, peerURLs: urls)
      if let initialCluster {
        configuration.initialCluster = try InitialCluster.parse(initialCluster, token: initialClusterToken)
        try configuration.initialCluster.check(name: name, advertisedPeerURLs: urls, addresses: HostAddresses.of)
      }
      return configuration
    }

    /// Nil if the flags describe the member. In the container image, a restore without such flags is for the node that
    /// would start there.
    private func configuredMember() throws -> RestoredMember? {
      if let configFile { return try RestoredMember(arguments: ["--config-file=\(configFile)"]) }
      guard ContainerImage.isPresent, dataDir == nil, !hasIdentityFlags else { return nil }
      return try RestoredMember(arguments: try ContainerImage.arguments([], of: NodeSettings.self))
    }

    private var hasIdentityFlags: Bool {
      [name, initialClusterToken, initialAdvertisePeerUrls] != [Self.usualName, Self.usualToken, Self.usualPeerURL]
    }

    private func restore(_ member: RestoredMember?) throws -> (SnapshotRestore.Outcome, NodeConfiguration) {
      let target = try member?.dataDirectory ?? configurationOfFlags().dataDirectory
      let parent = Paths.parent(of: Paths.withoutTrailingSlashes(target))
      if member != nil, let reason = WholeFile.makeFolder(parent) {
        throw CommandFailure("\(parent) cannot be made: \(reason)")
      }
      let place = try RestorePlace(in: target)
      return try place.build {
        // A snapshot is not read from its start to its end, so a stream has to become a file.
        let path = SnapshotStream.isInput(file) ? try SnapshotStream.saveInput(in: place.path) : file
        let snapshot = try SnapshotFile(path: path, checksHash: !skipHashCheck)
        let configuration = try member?.configuration(members: initialCluster, from: snapshot) ?? configurationOfFlags()
        let restore = SnapshotRestore(snapshot, configuration: configuration, revisionBump: bumpRevision)
        return (try restore.fill(place), configuration)
      }
    }

    private func warnIfDiskIsFull(at path: String) {
      var disk = statvfs()
      guard statvfs(path, &disk) == 0, disk.freeBytes < Self.startBytes else { return }
      Console.complain(
        "warning: the disk of \(path) is nearly full, so the node may fail to start there: make sure that "
          + "\(Figures.bytes(Self.startBytes)) are free first")
    }

    private func warnBesideCluster(of path: String) {
      guard let flag = ClusterFolder.configFlagOfLocalMember() else { return }
      Console.complain(
        """
        warning: the members in the folder `cluster` do not read \(path). To restore a member, stop it, move its data \
        directory away, and run `leasehold snapshot restore \(file.shellWord) \(flag)`
        """)
    }

    package func run() throws {
      let member = try configuredMember()
      let (outcome, configuration) = try restore(member)
      print(
        "restored \(outcome.keyCount) keys and \(outcome.leaseCount) leases at revision \(outcome.revision) into "
          + "\(configuration.dataDirectory) as member \(String(outcome.identity.memberID, radix: 16)) of cluster "
          + String(outcome.identity.clusterID, radix: 16))
      if member != nil { print("its members are \(configuration.initialCluster.text)") }
      if member == nil, dataDir == nil { warnBesideCluster(of: configuration.dataDirectory) }
      warnIfDiskIsFull(at: configuration.dataDirectory)
      if let first = outcome.strandedKeys.first {
        Console.complain(
          "warning: keys whose lease is missing in \(file) are restored without a lease and never expire: "
            + "\(outcome.strandedKeys.count), the first is \("\(first)".printable). Delete those that you do not need")
      }
      if !outcome.alarms.isEmpty {
        print("the old cluster's alarm is still active: see 'etcdctl alarm list' and 'etcdctl alarm disarm'")
      }
    }
  }

  package init() {}
}

/// `leasehold verify`: checks all files of a stopped member.
package struct VerifyCommand: ParsableCommand {
  package static let configuration = CommandConfiguration(
    commandName: "verify",
    abstract: "Check the data directory of a stopped member.",
    discussion: "Nothing is changed. The exit code is 1 when something is damaged.")

  @Option(help: "The member's data directory.")
  var dataDir: String
  @OptionGroup var output: ReportFormat

  package init() {}

  package func run() throws {
    let found = try MemberVerification.run(dataDirectory: dataDir)
    let state = found.state
    var report: [(String, ReportFormat.Value)] = []
    if let identity = found.identity {
      report += [
        ("member", .text(String(identity.memberID, radix: 16))),
        ("cluster", .text(String(identity.clusterID, radix: 16))), ("name", .text(identity.name)),
      ]
    }
    report += state.cluster.members.map { member in
      let urls = member.peerURLs.joined(separator: ",")
      let text = "\(String(member.id, radix: 16)) \(member.name.isEmpty ? "unstarted" : member.name) \(urls)"
      return ("clusterMember", .text(member.isLearner ? text + " learner" : text))
    }
    report += [
      ("revision", .number(state.revision)), ("totalKey", .number(Int64(state.keyCount))),
      ("totalVersion", .number(Int64(state.versionCount))), ("totalLease", .number(Int64(state.leaseCount))),
      ("storedIndex", .number(Int64(state.appliedIndex))), ("fileSize", .number(state.sizes.fileBytes)),
      ("fileSizeInUse", .number(state.sizes.inUseBytes)),
    ]
    if let log = found.log {
      report.append(("logSegments", .number(Int64(log.segmentCount))))
      report.append(("logEntries", .text(log.entries.map { "\($0.lowerBound)…\($0.upperBound)" } ?? "none")))
      report += log.warnings.map { ("warning", .text($0)) }
    }
    report += found.problems.map { ("problem", .text($0)) }
    report.append(("verdict", .text(found.problems.isEmpty ? "sound" : "damaged")))
    try output.show(report)
    if !found.problems.isEmpty { throw ExitCode.failure }
  }
}

/// The output format of an offline command.
struct ReportFormat: ParsableArguments {
  enum Format: String, ExpressibleByArgument, CaseIterable { case fields, json }

  enum Value {
    case number(Int64)
    case text(String)
  }

  @Option(name: [.customShort("w"), .long], help: "The output format: fields or json.")
  var writeOut = Format.fields

  /// Prints the report. Names in `lists` may repeat and have a list of values in JSON.
  func show(_ report: [(name: String, value: Value)]) throws {
    switch writeOut {
    case .fields:
      for (name, value) in report {
        switch value {
        case .number(let number): print("\(name): \(number)")
        case .text(let text): print("\(name): \(text)")
        }
      }
    case .json:
      let groups = Dictionary(grouping: report, by: \.name).sorted { $0.key < $1.key }
      let members = groups.map { name, entries in
        let values = entries.map { entry -> JSONValue in
          switch entry.value {
          case .number(let number): .integer(number)
          case .text(let text): .text(text)
          }
        }
        return JSONMember(name, Self.lists.contains(name) ? .array(values) : values[0])
      }
      print(JSONValue.object(members).jsonText)
    }
  }

  private static let lists: Set<String> = ["warning", "problem", "clusterMember"]
}

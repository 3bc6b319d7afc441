import ArgumentParser
import CommandSupport
import FoundationEssentials
import HostSupport
import LeaseholdNodeAccess
import PKI

package struct ClusterCommand: ParsableCommand {
  package static let configuration = CommandConfiguration(
    commandName: "cluster",
    abstract: "Set up a cluster with TLS, or change its machines.",
    subcommands: [Init.self, Attach.self, Add.self, Replace.self, Remove.self, Renew.self])

  package struct Init: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
      commandName: "init", abstract: "Write a folder with certificates and a config file for each member.",
      discussion: """
        One host makes a single node, to which `leasehold cluster add` can add members later. The command also writes \
        the folders `client` and `authority`. It never overwrites anything. A CI engine needs no --cache.
        With --service, one host and no --cache, it gives TLS to this machine's service. That node keeps its name, \
        its data and its settings.
        """)

    @Argument(help: ArgumentHelp("The members' host names or addresses, or NAME=HOST.", valueName: "host"))
    var hosts: [String]

    @Option(help: ArgumentHelp("A cache and its policy, such as blobs:ttl=7d (repeatable).", valueName: "name:policy"))
    var cache: [String] = []

    @Option(help: "The folder to create.")
    var dir = "cluster"

    @Option(
      help: """
        The ports for etcd's clients, peers and the sidecar. If members share a host, each additional member's ports \
        are higher by 10.
        """)
    var ports = MemberPlace.Ports.usual

    @OptionGroup var validity: DaysOption
    @OptionGroup var shared: HostOption

    @Flag(help: "Use the paths of the packaged systemd service for the data and the socket.")
    var service = false

    package init() {}

    package func run() async throws {
      let plan = try ClusterPlan(hosts: hosts, caches: cache, ports: ports, isForService: service)
      let target = resolvedPath(dir)
      guard (try? FileManager.default.contentsOfDirectory(atPath: target))?.isEmpty ?? (realPath(target) == nil) else {
        throw CommandFailure("\(dir) exists, and nothing was written: name a new folder with --dir")
      }
      try await ClusterFolder.make(target) { try write(plan, to: $0) }
      for line in plan.instructions(in: dir) { Console.say(line) }
    }

    private func write(_ plan: ClusterPlan, to folder: String) throws {
      let days = validity.days
      let authority = try CertificateAuthority.create(
        directory: "\(folder)/authority", name: "Leasehold CA \(plan.token)",
        validDays: max(days, CertificateAuthority.usualValidDays))
      try authority.renewRevocationList(listValidDays: days)
      try authority.replace("client", of: "client", in: "\(folder)/client", purpose: .client, days: days)
      try ClusterFolder.save(authority.certificate.pem, as: "\(folder)/client/ca.crt")
      for member in plan.members {
        let own = "\(folder)/\(member.name)"
        try ClusterFolder.equip(member, sharedHosts: try shared.hosts(), in: own, by: authority, days: days)
        try ClusterFolder.save(Array(plan.configuration(of: member).utf8), as: "\(own)/\(ClusterFolder.memberFile)")
        try ClusterFolder.letGroupPass(own)
      }
      try ClusterFolder.letGroupPass(folder)
      // Settings that were taken over may be written in a way that cannot be changed line by line.
      _ = try ClusterFolder(folder)
    }
  }

  struct FolderOption: ParsableArguments {
    @Option(help: "The folder that `leasehold cluster init` has made.")
    var dir = "cluster"
  }

  struct HostOption: ParsableArguments {
    @Option(
      help: """
        A further name or address for the certificates of all members, such as that of a load balancer (repeatable).
        """)
    var host: [String] = []

    func hosts() throws -> [String] { try host.map { try MemberPlace.host($0[...]) } }
  }

  struct DaysOption: ParsableArguments {
    @Option(help: "Days until the certificates expire.")
    var days = 365
  }

  package init() {}
}

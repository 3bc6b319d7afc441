import ArgumentParser
import FoundationEssentials
import Glibc
import HostSupport
import PKI

struct ClusterCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "cluster", abstract: "Prepare a cluster with mutual TLS.", subcommands: [Init.self])

  struct Init: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "init", abstract: "Write a folder with certificates and a config file for each member.",
      discussion: "It also writes the folders client and authority. It never overwrites anything.")

    @Argument(help: ArgumentHelp("The members' host names or addresses, or NAME=HOST.", valueName: "host"))
    var hosts: [String]

    @Option(help: ArgumentHelp("A cache and its policy, such as blobs:ttl=7d (repeatable).", valueName: "name:policy"))
    var cache: [String]

    @Option(help: "The folder to make.")
    var dir = "cluster"

    @Option(help: "The ports for etcd's clients, peers and the sidecar. A further member on one host adds 10.")
    var ports = "2379,2380,7379"

    @Option(help: "Days until the certificates expire.")
    var days = 365

    @Flag(help: "Put data and socket where the package's service has them.")
    var service = false

    func run() throws {
      let plan = try ClusterPlan(hosts: hosts, caches: cache, ports: ports, isForService: service)
      let target = resolvedPath(dir)
      guard (try? FileManager.default.contentsOfDirectory(atPath: target))?.isEmpty ?? (realPath(target) == nil) else {
        throw CommandFailure("\(dir) exists, and nothing was written: name a new folder with --dir")
      }
      // All appears at once, or nothing.
      let draft = "\(target).\(plan.token)"
      do {
        try write(plan, to: draft)
        guard rename(draft, target) == 0 else { throw CommandFailure("\(dir) cannot be made: \(describe(errno))") }
      } catch {
        if realPath(draft) != nil { try FileManager.default.removeItem(atPath: draft) }
        throw error
      }
      for line in plan.instructions(in: dir) { Console.say(line) }
    }

    private func write(_ plan: ClusterPlan, to folder: String) throws {
      func save(_ bytes: [UInt8], _ path: String) throws {
        if let reason = WholeFile.replace("\(folder)/\(path)", with: bytes) { throw CommandFailure(reason) }
      }
      let authority = try CertificateAuthority.create(
        directory: "\(folder)/authority", name: "Leasehold CA \(plan.token)")
      _ = try authority.issue(name: "client", purpose: .client, validDays: days, outputDirectory: "\(folder)/client")
      try save(authority.certificate.pem, "client/ca.crt")
      for member in plan.members {
        _ = try authority.issue(
          name: "member", purpose: .peer,
          subjectAlternativeNames: Set([member.host, "localhost", "127.0.0.1"]).sorted(),
          validDays: days, outputDirectory: "\(folder)/\(member.name)")
        try save(authority.certificate.pem, "\(member.name)/ca.crt")
        try save(Array(plan.configuration(of: member).utf8), "\(member.name)/leasehold.yaml")
      }
    }
  }
}

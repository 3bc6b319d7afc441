import ArgumentParser
import CommandSupport
import HostSupport
import LeaseholdNodeAccess
import LeaseholdServiceSupport
import LeaseholdSettings
import PKI
import TextFormats

/// The commands that only write files, and need no running cluster.
extension ClusterCommand {
  package struct Attach: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
      commandName: "attach",
      abstract:
        "Write a folder with the certificates and config file that another machine needs to run `leasehold sidecar`.",
      discussion: """
        The machine can then use the cluster's caches and events through local sockets. It does not become a \
        member of the cluster. A machine that has been revoked or removed gets a new certificate in its folder.
        """)

    @Argument(help: "The machine's name. The new folder gets the same name.")
    var name: String

    @Option(
      help: ArgumentHelp(
        "A cache whose folder is on that machine: blobs:root=/srv/blobs (repeatable).", valueName: "name:settings"))
    var cache: [String] = []

    @Option(help: ArgumentHelp(CertificateRole.help, valueName: "role"))
    var role: CertificateRole?

    @Flag(
      help: """
        For short-lived runners: several runners may use the same folder of certificates, and expiry does not pause \
        while a runner is offline.
        """)
    var temporary = false

    @Flag(help: "Use the paths of the packaged systemd service for the data and the sockets.")
    var service = false

    @OptionGroup var folder: FolderOption
    @OptionGroup var validity: DaysOption

    package init() {}

    package func run() async throws {
      let cluster = try ClusterFolder(folder.dir)
      let own = "\(folder.dir)/\(name)"
      guard name != ClusterFolder.memberName else {
        throw MemberPlace.usage("a certificate with the name '\(name)' could act as a member: choose another name")
      }
      guard role != .engine || cache.isEmpty else {
        throw MemberPlace.usage(
          "a machine with the role engine has no cache: leave out --cache. For cancels and confirmations, write "
            + "`callback: unix:PATH` directly below `sidecar` in its \(ClusterFolder.sidecarFile)")
      }
      if let former = try retiredCertificate(in: cluster) {
        try readmit(after: former, in: cluster)
      } else {
        try MemberPlace.check(name: name, taken: cluster.names)
        let text = try configuration(in: cluster)
        try await ClusterFolder.make(own) { draft in
          try equip(draft, role: role, in: cluster)
          try ClusterFolder.save(Array(text.utf8), as: "\(draft)/\(ClusterFolder.sidecarFile)")
        }
      }
      Console.say("Wrote \(own). Copy it to the machine, and start it there:")
      for line in try startCommands(for: own, in: ClusterFolder(folder.dir)) { Console.say("  \(line)") }
    }

    /// The certificate of an attached machine of this name that has been revoked or removed.
    private func retiredCertificate(in cluster: ClusterFolder) throws -> Certificate? {
      guard cluster.names.contains(name), try cluster.sidecarText(of: name) != nil,
        let former = try cluster.certificate(of: name)
      else { return nil }
      return try cluster.isRemoved(name) || cluster.authority().hasRevoked(former) ? former : nil
    }

    /// The machine keeps its role and its config file, unless the command gives others.
    private func readmit(after former: Certificate, in cluster: ClusterFolder) throws {
      let own = "\(cluster.path)/\(name)"
      let hasNewSettings = temporary || service || !cache.isEmpty
      let text = hasNewSettings ? try configuration(in: cluster) : nil
      try equip(own, role: role ?? CertificateRole(commonName: former.commonName), in: cluster)
      if let text { try ClusterFolder.save(Array(text.utf8), as: "\(own)/\(ClusterFolder.sidecarFile)") }
      let mark = "\(own)/\(ClusterFolder.removalMark)"
      if let reason = WholeFile.remove(mark) { throw CommandFailure("\(mark) cannot be deleted: \(reason)") }
    }

    private func equip(_ own: String, role: CertificateRole?, in cluster: ClusterFolder) throws {
      let authority = try cluster.authority()
      try authority.replace(
        "client", of: name, in: own, purpose: .client, commonName: role?.commonName(of: name) ?? name,
        days: validity.days)
      try ClusterFolder.save(authority.certificate.pem, as: "\(own)/ca.crt")
    }

    private func startCommands(for own: String, in cluster: ClusterFolder) throws -> [String] {
      let data = try cluster.sidecarText(of: name)?.value(of: "data-dir") ?? ""
      guard data.hasPrefix(ClusterFolder.serviceData) else {
        return ["leasehold sidecar --config-file \(own.shellWord)/\(ClusterFolder.sidecarFile)"]
      }
      let roots = try cache.compactMap { try CacheSetup(flag: $0).store?.root }
      return ServiceRoots(roots).commands + [
        "\(ClusterFolder.installation(of: own)) && sudo systemctl disable --now leasehold-node "
          + "&& sudo systemctl enable --now leasehold-sidecar && sudo sync -f /etc/systemd",
        "# That stops this machine's own node, whose entries then no longer expire. Replaced files stay as NAME.~NUMBER~.",
      ]
    }

    private func configuration(in cluster: ClusterFolder) throws -> String {
      let here = SettingsReader.folderVariable
      let sockets = service ? LocalSidecar.folder : here
      var lines = [
        "# leasehold sidecar --config-file \(ClusterFolder.sidecarFile)", "# \(here) is the folder of this file.",
        temporary ? "temporary: true" : "name: \"\(name)\"", "endpoints: \"\(cluster.endpoints)\"",
        "cacert: \(here)/ca.crt", "cert: \(here)/client.crt", "key: \(here)/client.key",
        "data-dir: \(service ? ClusterFolder.serviceData + "sidecar" : "\(here)/data")", "", "sidecar:",
        "  api: unix:\(sockets)/api.sock", "  events: \(sockets)/events.sock",
      ]
      if let prefix = cluster.prefix { lines.append("  prefix: \(JSONValue.text(prefix).jsonText)") }
      if role == .engine {
        lines += [
          "  # For a CI engine that takes cancels and confirmations:", "  # callback: unix:\(sockets)/engine.sock",
        ]
      } else {
        lines += ["  # For a cache server that sends its access log:", "  # syslog: \(sockets)/hits.sock"]
      }
      if !cache.isEmpty { lines.append("  caches:") }
      let known = cluster.members.flatMap { $0.values["cache"] ?? [] }.map { String($0.prefix { $0 != ":" }) }
      for flag in cache {
        let setup: CacheSetup
        do { setup = try CacheSetup(flag: flag) } catch { throw MemberPlace.usage(error.description) }
        if known.isEmpty {
          throw MemberPlace.usage(
            "the cluster has no cache: first add \(setup.policy.name) to the members' config files")
        }
        guard known.contains(setup.policy.name) else {
          throw MemberPlace.usage(
            """
            the cluster has no cache \(setup.policy.name), only \(Set(known).sorted().joined(separator: ", ")): \
            name one of those caches with --cache, or first add the new cache to the members' config files
            """)
        }
        lines.append(try ConfigText.line(ofCache: flag))
      }
      return lines.joined(separator: "\n") + "\n"
    }
  }

  package struct Renew: ParsableCommand {
    package static let configuration = CommandConfiguration(
      commandName: "renew", abstract: "Reissue all certificates in the cluster's folder.",
      discussion: """
        A machine that has been revoked or removed gets no new certificate. The old certificates stay valid until they \
        expire, or until the machine is revoked. An authority that would end before the new certificates is extended.
        """)

    @OptionGroup var folder: FolderOption
    @OptionGroup var validity: DaysOption
    @OptionGroup var shared: HostOption

    package init() {}

    package func run() throws {
      let cluster = try ClusterFolder(folder.dir)
      let days = validity.days
      let sharedHosts = try shared.hosts()
      var authority = try cluster.authority()
      if let extended = try authority.extended(toIssueFor: days) {
        try cluster.install(extended, after: authority)
        authority = extended
        Console.say("Extended the authority, which would have ended first. All machines need its new ca.crt.")
      }
      let members = cluster.members.map(\.place.name)
      var renewed: [String] = []
      for name in cluster.names {
        guard let former = try cluster.certificate(of: name) else { continue }
        let isMember = members.contains(name)
        if try authority.hasRevoked(former) {
          Console.say("The certificate of \(name) is revoked, and stays so.")
        } else if !isMember, cluster.isRemoved(name) || former.commonName == ClusterFolder.memberName {
          if try cluster.sidecarText(of: name) != nil { Console.say(Self.omission(of: name)) }
        } else {
          try authority.replace(
            isMember ? ClusterFolder.memberName : "client", of: name, in: "\(cluster.path)/\(name)",
            purpose: isMember ? .peer : .client, hosts: former.hosts + (isMember ? sharedHosts : []),
            commonName: former.commonName, days: days)
          renewed.append(name)
        }
      }
      if cluster.members.contains(where: { $0.values["client-crl-file"] != nil }) {
        try authority.renewRevocationList(listValidDays: days)
        _ = try cluster.distributeRevocations()
      }
      Console.say("Renewed the certificates of \(renewed.joined(separator: ", ")) for \(days) days.")
      Console.say(
        "Copy the files *.crt, *.key and *.crl from each of these folders to its machine. No restart is needed.")
      for name in renewed where try cluster.isForService(name) {
        Console.say("  \(cluster.installationOfCertificates(of: name))    # on \(name)")
      }
      Console.say(
        "The process must be able to read the new key. `leasehold doctor` shows the certificates that are in use.")
    }

    private static func omission(of name: String) -> String {
      name == ClusterFolder.memberName
        ? "The certificate of the machine '\(name)' is not renewed, because it can act as a member: attach it under another name."
        : "\(name) has been removed, and gets no new certificate. `leasehold cluster attach \(name)` takes it back."
    }
  }
}

import ArgumentParser
import HostSupport
import PKI
import Settings
import TextFormats

/// The commands that only write files, and need no running cluster.
extension ClusterCommand {
  struct Attach: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "attach",
      abstract:
        "Write a folder with the certificates and config file that another machine needs to run `leasehold sidecar`.",
      discussion: """
        The machine can then use the cluster's caches and events through local sockets. It does not become a \
        member of the cluster.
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

    func run() async throws {
      let cluster = try ClusterFolder(folder.dir)
      try MemberPlace.check(name: name, taken: cluster.names)
      let text = try configuration(in: cluster)
      let own = "\(folder.dir)/\(name)"
      try await ClusterFolder.make(own) { draft in
        let authority = try cluster.authority()
        try authority.replace(
          "client", in: draft, purpose: .client, commonName: role?.commonName(of: name) ?? name, days: validity.days)
        try ClusterFolder.save(authority.certificate.pem, as: "\(draft)/ca.crt")
        try ClusterFolder.save(Array(text.utf8), as: "\(draft)/\(ClusterFolder.sidecarFile)")
      }
      Console.say("Wrote \(own). Copy it to the machine, and start it there:")
      Console.say(
        service
          ? "  sudo install -o leasehold -m 600 -t /etc/leasehold \(own)/* && sudo systemctl disable --now leasehold-node "
            + "&& sudo systemctl enable --now leasehold-sidecar"
          : "  leasehold sidecar --config-file \(own)/\(ClusterFolder.sidecarFile)")
    }

    private func configuration(in cluster: ClusterFolder) throws -> String {
      let here = SettingsReader.folderVariable
      let sockets = service ? String(LocalSidecar.eventSocket.dropLast("/events.sock".count)) : here
      var lines = [
        "# leasehold sidecar --config-file \(ClusterFolder.sidecarFile)", "# \(here) is the folder of this file.",
        temporary ? "temporary: true" : "name: \"\(name)\"", "endpoints: \"\(cluster.endpoints)\"",
        "cacert: \(here)/ca.crt", "cert: \(here)/client.crt", "key: \(here)/client.key",
        "data-dir: \(service ? ClusterFolder.serviceData + "sidecar" : "\(here)/data")", "", "sidecar:",
        "  api: unix:\(sockets)/api.sock", "  events: \(sockets)/events.sock",
      ]
      if let prefix = cluster.prefix { lines.append("  prefix: \(JSONValue.text(prefix).jsonText)") }
      lines += ["  # For a cache server that sends its access log:", "  # syslog: \(sockets)/hits.sock"]
      if !cache.isEmpty { lines.append("  caches:") }
      let known = cluster.members.flatMap { $0.values["cache"] ?? [] }.map { String($0.prefix { $0 != ":" }) }
      for flag in cache {
        let setup: CacheSetup
        do { setup = try CacheSetup(flag: flag) } catch { throw MemberPlace.usage(error.description) }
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

  struct Renew: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "renew", abstract: "Reissue all certificates in the cluster's folder.",
      discussion: "A revoked certificate is not renewed. The old certificates stay valid until they expire.")

    @OptionGroup var folder: FolderOption
    @OptionGroup var validity: DaysOption

    func run() throws {
      let cluster = try ClusterFolder(folder.dir)
      let authority = try cluster.authority()
      let members = cluster.members.map(\.place.name)
      var renewed: [String] = []
      for name in cluster.names {
        let file = members.contains(name) ? "member" : "client"
        let own = "\(cluster.path)/\(name)"
        guard realPath("\(own)/\(file).crt") != nil, name != "authority" else { continue }
        let former = try Certificate.load("\(own)/\(file).crt")[0]
        if try authority.hasRevoked(former) {
          Console.say("The certificate of \(name) is revoked, and stays so.")
          continue
        }
        try authority.replace(
          file, in: own, purpose: members.contains(name) ? .peer : .client,
          hosts: former.alternativeNames.dns + former.alternativeNames.ip, commonName: former.commonName,
          days: validity.days)
        renewed.append(name)
      }
      if cluster.members.contains(where: { $0.values["client-crl-file"] != nil }) {
        try authority.renewRevocationList(listValidDays: validity.days)
        _ = try cluster.distributeRevocations()
      }
      Console.say("Renewed the certificates of \(renewed.joined(separator: ", ")) for \(validity.days) days.")
      Console.say(
        "Copy the files *.crt, *.key and *.crl from each of these folders to its machine. No restart is needed.")
    }
  }
}

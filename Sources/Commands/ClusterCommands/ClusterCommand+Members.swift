import ArgumentParser
import CommandSupport
import Glibc
import HostSupport
import LeaseholdNodeAccess
import LeaseholdServiceSupport
import LeaseholdSettings
import NodeChoice
import PKI
import Primitives

/// The commands that change the members of a running cluster, and their folders.
extension ClusterCommand {
  struct UserOption: ParsableArguments {
    @Option(help: "The credentials for a cluster with authentication enabled: root:PASSWORD.")
    var user: String?
  }

  package struct Add: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
      commandName: "add", abstract: "Add a member to the running cluster, and write its folder.",
      discussion: "The new member's config file is a copy of the first member's file, with the new name and addresses.")

    @Argument(help: ArgumentHelp("The member's host name or address, or NAME=HOST.", valueName: "host"))
    var host: String

    @Option(help: "The ports for etcd's clients, peers and the sidecar (default: those of the first member).")
    var ports: String?

    @OptionGroup var folder: FolderOption
    @OptionGroup var validity: DaysOption
    @OptionGroup var access: UserOption

    package init() {}

    package func run() async throws {
      let cluster = try ClusterFolder(folder.dir)
      let first = cluster.members[0]
      if host.contains("="), cluster.members.contains(where: { host.hasPrefix("\($0.place.name)=") }) {
        throw MemberPlace.usage("that name is taken by a member: `leasehold cluster replace \(host)` replaces it")
      }
      let place = try MemberPlace.parse(
        host[...], ports: try ports.map(MemberPlace.Ports.init) ?? first.place.ports,
        beside: cluster.members.map(\.place), takenNames: cluster.names)
      try await ClusterFolder.make("\(cluster.path)/\(place.name)") { draft in
        try ClusterFolder.equip(
          place, sharedHosts: cluster.sharedHosts, in: draft, by: try cluster.authority(), days: validity.days)
        let joining = try await ClusterAdministrator.with(cluster, user: access.user) {
          try await $0.add(place, to: cluster)
        }
        try first.write(for: place, joining, in: draft)
        try ClusterFolder.letGroupPass(draft)
      }
      try ClusterCommand.report("Added \(place.name).", place, like: first, after: cluster)
    }
  }

  package struct Replace: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
      commandName: "replace", abstract: "Replace a member that has lost its disk, and write its folder again.",
      discussion: """
        The new member starts with an empty data directory, and receives the data from the other members. All former \
        certificates of the member are revoked. In a container of another member, the command needs no folder: the new \
        member then has the addresses and the certificate of the lost one.
        """)

    @Argument(help: ArgumentHelp("The member's name, or NAME=HOST if it moves to another machine.", valueName: "name"))
    var member: String

    @OptionGroup var folder: FolderOption
    @OptionGroup var validity: DaysOption
    @OptionGroup var access: UserOption

    package init() {}

    package func run() async throws {
      if ContainerImage.isPresent, realPath(folder.dir) == nil { return try await replaceInPlace() }
      let cluster = try ClusterFolder(folder.dir)
      let name = member.prefix { $0 != "=" }
      guard let former = cluster.members.first(where: { $0.place.name == name }) else {
        let names = cluster.members.map(\.place.name).joined(separator: ", ")
        throw MemberPlace.usage("\(folder.dir) has no member \(name), only \(names)")
      }
      let others = cluster.members.map(\.place).filter { $0.name != name }
      let place =
        member.contains("=")
        ? try MemberPlace.parse(member[...], ports: former.place.ports, beside: others) : former.place
      let own = "\(cluster.path)/\(name)"
      let certificate = try ClusterFolder.equip(
        place, sharedHosts: cluster.sharedHosts, in: own, by: try cluster.authority(), days: validity.days)
      let revocation = try Revocation(ofMember: former.place.name, except: certificate, in: cluster)
      let joining = try await ClusterAdministrator.with(cluster, user: access.user) { administrator in
        if let lost = try await administrator.member(at: former.place) { try await administrator.remove(lost) }
        return try await administrator.add(place, to: cluster)
      }
      try former.write(for: place, joining, in: own)
      try revocation.carryOut(listValidDays: validity.days)
      let distribution = try cluster.distributeRevocations()
      try ClusterCommand.report(
        "Replaced \(name); its former data directory is no longer used.", place, like: former, after: cluster)
      let news = "Revoked \(Figures.count(revocation.count, "former certificate")) of \(name)."
      for line in [news] + distribution + revocation.limits { Console.say(line) }
    }

    private func replaceInPlace() async throws {
      let given = try ClusterOptions.parse(access.user.map { ["--user=\($0)"] } ?? [])
      let search = NodeSearch.settled(given.completing(NodeQuestion(.store)))
      try await search.refuseRivalStore(given)
      search.announce()
      let options = try given.reaching(search.node)
      try await ClusterAdministrator.with(options) { try await $0.renew(memberNamed: member) }
      Console.say("Replaced \(member). Start it with an empty data directory, and it gets the data from the others.")
    }
  }

  package struct Remove: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
      commandName: "remove", abstract: "Permanently remove a member or an attached machine.",
      discussion: """
        Expiry no longer pauses while that machine is offline, and evictions no longer wait for its subscribers \
        (those named …@NAME). A member's certificates are revoked. For those of an attached machine, the command asks \
        at a terminal, and prints the command otherwise.
        """)

    @Argument(help: "The name of the member or the sidecar.")
    var name: String

    @OptionGroup var folder: FolderOption
    @OptionGroup var access: UserOption

    package init() {}

    package func run() async throws {
      let cluster = try ClusterFolder(folder.dir)
      let place = cluster.members.first { $0.place.name == name }?.place
      guard place == nil || cluster.members.count > 1 else { throw MemberPlace.usage("\(name) is the last member") }
      let wasMember = try await ClusterAdministrator.with(cluster, user: access.user) { administrator in
        let member =
          if let place { try await administrator.member(at: place) } else {
            try await administrator.member(named: name)
          }
        if let member { try await administrator.remove(member) }
        return member != nil
      }
      if place != nil { try retireFolder() }
      let rest = try ClusterFolder(folder.dir)
      let sidecarText = cluster.names.contains(name) ? try cluster.sidecarText(of: name) : nil
      let isTemporary = sidecarText?.value(of: "temporary") == "true"
      let ended = try await ClusterAdministrator.with(rest, user: access.user) {
        try await $0.stopWaiting(for: name, isTemporary: isTemporary)
      }
      guard wasMember || ended.wasAwaited || !ended.subscribers.isEmpty || cluster.names.contains(name) else {
        throw CommandFailure("the cluster has no member \(name), and waits for no sidecar of that name")
      }
      if sidecarText != nil { try ClusterFolder.save([], as: "\(folder.dir)/\(name)/\(ClusterFolder.removalMark)") }
      if wasMember {
        Console.say("Removed the member \(name), which stops by itself.")
      } else if ended.temporaryJanitors.isEmpty {
        Console.say("Nothing waits for \(name) any longer.")
        Console.say("If its sidecar still runs, stop it, and repeat this command.")
        Console.say("If a subscriber of your own ran there, remove it with `leasehold forget`; `doctor` names it.")
      } else {
        Console.say(
          """
          The sidecars of \(name) are named after their hosts. Evictions wait for these janitors of temporary sidecars \
          until each has been away for a few minutes, or until `leasehold forget` removes it: \
          \(ended.temporaryJanitors.joined(separator: ", "))
          """)
      }
      if !ended.subscribers.isEmpty {
        Console.say("Forgot the subscribers \(ended.subscribers.joined(separator: ", ")).")
      }
      for line in try rest.updateSidecars(after: cluster) { Console.say(line) }
      if wasMember || cluster.names.contains(name) { try RemovedMachine(name: name, cluster: rest).shutOut() }
    }

    /// The folder may have the member's data, so only its config file gets another name.
    private func retireFolder() throws {
      let file = "\(folder.dir)/\(name)/\(ClusterFolder.memberFile)"
      guard rename(file, file + ".removed") == 0 else {
        throw CommandFailure("\(file) cannot be renamed: \(describe(errno))")
      }
    }
  }

  private static func report(
    _ news: String, _ place: MemberPlace, like model: ClusterFolder.Member, after former: ClusterFolder
  )
    throws
  {
    let folder = former.path
    Console.say("\(news) Copy \(folder)/\(place.name) to its machine, and start it there:")
    Console.say(ClusterFolder.start(of: place, in: folder, isForService: model.isForService))
    for line in ClusterFolder.replacementOfService where model.isForService { Console.say(line) }
    let present = try ClusterFolder(folder)
    if present.members.count == 2 {
      Console.say("Two members stop when either one is lost, so add a third once \(place.name) runs.")
    }
    for line in try present.updateSidecars(after: former) { Console.say(line) }
  }
}

extension ClusterFolder.Member {
  /// Stands before the member's ID in the name of its data directory.
  private static let idMark = "-member-"

  /// Writes this member's config file, changed for one that joins.
  fileprivate func write(for joiner: MemberPlace, _ joining: (id: UInt64, initialCluster: String), in folder: String)
    throws
  {
    var text = text
    let data = text.value(of: "data-dir") ?? "\(SettingsReader.folderVariable)/data"
    // The service may write only below its own folder.
    let isServiceFolder = "\(data)/" == ClusterFolder.serviceData
    let base =
      data.firstRange(of: Self.idMark).map { data[..<$0.lowerBound] }
      ?? (isServiceFolder ? "\(data)/cluster" : data)[...]
    text.set("name", joiner.name)
    text.set("data-dir", base + Self.idMark + String(joining.id, radix: 16))
    text.set("initial-cluster", joining.initialCluster)
    text.set("initial-cluster-state", "existing")
    if joiner.host != place.host || joiner.ports != place.ports {
      let listening = joiner.listeningHost
      text.set("listen-peer-urls", "https://\(listening):\(joiner.ports.peer)")
      text.set("initial-advertise-peer-urls", joiner.url(joiner.ports.peer))
      let sockets = text.value(of: "listen-client-urls")?.split(separator: ",").filter { $0.contains("unix:") } ?? []
      let clientURLs = ["https://\(listening):\(joiner.ports.client)"] + sockets.map(String.init)
      text.set("listen-client-urls", clientURLs.joined(separator: ","))
      text.set("advertise-client-urls", joiner.url(joiner.ports.client))
      let socket = text.value(of: "api", in: "sidecar")?.drop { $0 != "," } ?? ""
      if hasAPIPort { text.set("api", "\(listening):\(joiner.ports.api)\(socket)", in: "sidecar") }
    }
    try ClusterFolder.save(Array(text.text.utf8), as: "\(folder)/\(ClusterFolder.memberFile)")
  }
}

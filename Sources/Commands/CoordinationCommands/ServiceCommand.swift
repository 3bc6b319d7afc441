import ArgumentParser
import CommandSupport
import Coordination
import EtcdClient
import LeaseholdNodeAccess
import TextFormats

package struct ServiceCommand: AsyncParsableCommand {
  package static let configuration = CommandConfiguration(
    commandName: "service", abstract: "Register a service's instances, and find them.",
    subcommands: [Register.self, List.self, Watch.self])

  struct Place: ParsableArguments {
    @OptionGroup var route: RouteOptions
    @Option(help: "The key prefix under which services are registered.")
    var prefix = ServiceKeys.standardPrefix

    func validate() throws {
      guard prefix != ServiceKeys.standardPrefix, route.api != nil else { return }
      throw ValidationError("a sidecar's API has only the services below /services/: leave out --prefix")
    }

    /// Runs `body` with the route to the store.
    func reach<Value>(
      until end: ContinuousClock.Instant? = nil, _ notice: OutageNotice, _ body: (StoreRoute) async throws -> Value
    ) async throws -> Value {
      let needsEtcd = prefix != ServiceKeys.standardPrefix
      let found = try await route.open(for: needsEtcd ? .store : .registry, until: end, notice)
      let outcome: Result<Value, any Error>
      do { outcome = .success(try await coordinating { try await body(found) }) } catch { outcome = .failure(error) }
      await found.close()
      return try outcome.get()
    }

    func keys(of service: String) throws -> String {
      guard prefix.hasSuffix("/") else {
        throw CommandFailure("--prefix '\(prefix)' must end with a slash", code: .usage)
      }
      guard !service.isEmpty else { throw CommandFailure("the service's name must not be empty", code: .usage) }
      LiteralName.service.check(service)
      return "\(prefix)\(service)/"
    }
  }

  package struct Register: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
      commandName: "register", abstract: "Keep an instance registered while a command runs.",
      discussion: """
        Other clients see the instance at once. It is removed when the command ends, or within --ttl if this process \
        dies. The exit code is that of the command. Without a command, the instance stays registered until this \
        process gets SIGINT or SIGTERM.
        """)

    @OptionGroup var place: Place
    @Option(help: "The service's name.")
    var name: String
    @Option(help: "Where the instance is reached, such as 10.0.0.7:8080.")
    var address: String
    @Option(
      help:
        "Distinguishes this instance from the service's other instances (default: the address, or NAME@ADDRESS for a worker)."
    )
    var id: String?
    @Option(help: "TTL of the instance's lease. The lease is renewed three times per TTL.")
    var ttl = "5s"
    @Option(
      help: ArgumentHelp(
        "Metadata that other clients see (repeatable). The key `weight` sets the instance's share of the work.",
        valueName: "k=v"))
    var metadata: [String] = []
    @Argument(parsing: .postTerminator, help: "The command, after --.")
    var command: [String] = []

    package init() {}

    package func run() async throws {
      var pairs: [String: String] = [:]
      for text in metadata {
        let parts = text.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
        guard parts.count == 2, !parts[0].isEmpty else {
          throw CommandFailure("--metadata '\(text)' is not of the form name=value", code: .usage)
        }
        pairs[String(parts[0])] = String(parts[1])
      }
      var options = ServiceRegistration.Options()
      options.ttl = try TenureArguments.duration(ttl, "ttl")
      guard options.ttl >= .seconds(1) else { throw CommandFailure("--ttl must be at least 1s", code: .usage) }
      if let id { LiteralName.instance.check(id) }
      let instance = ServiceInstance(id: id, address: address, metadata: pairs)
      let keys = try place.keys(of: name)
      let notice = OutageNotice("\(name) is not registered yet", recovery: "\(name) is registered")
      let end = try await RegisteredRun(command: command, notice: notice) { [self, options] onSuccess in
        try await place.reach(notice) { route in
          switch route {
          case .sidecar(let calls):
            try await ServiceAPI(calls: calls, notice: notice)
              .keepRegistered(instance, of: name, ttl: options.ttl, choosesID: id == nil, onSuccess: onSuccess)
          case .etcd(let client):
            let registration = ServiceRegistration(instance, under: keys, client: client, options: options)
            try await Self.keep(registration, client, notice, onSuccess)
          }
        }
      }.run()
      WrappedCommand.exit(like: end)
    }

    private static func keep(
      _ registration: ServiceRegistration, _ client: EtcdClient, _ notice: OutageNotice,
      _ onSuccess: @escaping @Sendable () -> Void
    ) async throws {
      let first = Task {
        try await registration.untilRegistered()
        onSuccess()
      }
      defer { first.cancel() }
      let isWell: @Sendable () -> Bool = { registration.isRegistered }
      try await client.explainingOutages(by: notice, reading: registration.key, isWell: isWell) {
        try await registration.run()
      }
    }
  }

  package struct List: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
      commandName: "ls", abstract: "List a service's instances, or the services.")

    @OptionGroup var place: Place
    @Flag(help: "Print JSON, one object per line.")
    var json = false
    @Argument(help: "The service's name. Without it, the services that have instances are listed.")
    var name: String?

    package init() {}

    /// Asks the route that there is, for a few seconds.
    private func read<Value>(
      sidecar: ([String: [ServiceInstance]]) -> Value, etcd: (EtcdClient) async throws -> Value
    ) async throws -> Value {
      let notice = OutageNotice("cannot list the services")
      let end = ContinuousClock.now + SidecarCalls.patience
      return try await place.reach(until: end, notice) { route in
        switch route {
        case .sidecar(let calls): sidecar(try await ServiceAPI(calls: calls, notice: notice).instances(until: end))
        case .etcd(let client):
          try await client.explainingOutages(by: notice, reading: place.prefix) { try await etcd(client) }
        }
      }
    }

    /// The name of a service for each instance.
    private func serviceNames() async throws -> [String] {
      try await read { services in
        services.flatMap { name, instances in instances.map { _ in name } }
      } etcd: { client in
        try await serviceNames(client)
      }
    }

    private func serviceNames(_ client: EtcdClient) async throws -> [String] {
      let found = try await client.range(.prefix(place.prefix))
      let keys = found.keyValues.map { $0.key.dropFirst(place.prefix.utf8.count) }
      return keys.compactMap { key in
        key.lastIndex(of: UInt8(ascii: "/")).map { String(decoding: key[..<$0], as: UTF8.self) }
      }
    }

    private func listServices() async throws {
      let names = try await serviceNames()
      var table = TextTable([.left("SERVICE"), .left("INSTANCES")])
      for (name, instances) in Dictionary(grouping: names, by: \.self).sorted(by: { $0.key < $1.key }) {
        let members = [JSONMember("service", .text(name)), JSONMember("instances", .integer(Int64(instances.count)))]
        if json { print(JSONValue.object(members).jsonText) } else { table.add([name, "\(instances.count)"]) }
      }
      if !json { for line in table.lines() { print(line.printable) } }
    }

    private func instances(of name: String) async throws -> [ServiceInstance] {
      let prefix = try place.keys(of: name)
      return try await read { services in
        services[name] ?? []
      } etcd: { client in
        // A single read reports an error, while a directory would keep trying.
        try await ServiceDirectory.read(prefix: prefix, client: client)
      }
    }

    package func run() async throws {
      guard let name else { return try await listServices() }
      var table = TextTable([.left("ID"), .left("ADDRESS"), .left("METADATA")])
      let found = try await instances(of: name)
      if found.isEmpty, !json {
        SidecarClient.warnOnce("\(name) has no instance: `leasehold service ls` lists the services that have one")
      }
      for instance in found {
        if json {
          print(Self.jsonText(instance))
        } else {
          table.add([instance.id, instance.address, instance.metadataText])
        }
      }
      if !json { for line in table.lines() { print(line.printable) } }
    }

    static func jsonText(_ instance: ServiceInstance, event: String? = nil) -> String {
      var members = event.map { [JSONMember("event", .text($0))] } ?? []
      members.append(JSONMember("id", .text(instance.id)))
      members.append(JSONMember("address", .text(instance.address)))
      let metadata = instance.metadata.sorted { $0.key < $1.key }.map { JSONMember($0.key, .text($0.value)) }
      members.append(JSONMember("metadata", .object(metadata)))
      return JSONValue.object(members).jsonText
    }
  }

  package struct Watch: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
      commandName: "watch", abstract: "Follow a service's instances.",
      discussion:
        """
        Prints one line for each change: + for a new instance, ~ for a changed instance, and - for a removed \
        instance. A line with ! reports that the store has become unreachable, or is reachable again.
        """
    )

    @OptionGroup var place: Place
    @Flag(help: "Print JSON, one object per line.")
    var json = false
    @Argument(help: "The service's name.")
    var name: String

    package init() {}

    package func run() async throws {
      let prefix = try place.keys(of: name)
      let notice = OutageNotice("cannot list the instances of \(name)")
      try await place.reach(notice) { route in
        switch route {
        case .sidecar(let calls): try await follow(ServiceAPI(calls: calls, notice: notice))
        case .etcd(let client): try await follow(prefix, client, notice)
        }
      }
    }

    private func follow(_ prefix: String, _ client: EtcdClient, _ notice: OutageNotice) async throws {
      let directory = ServiceDirectory(prefix: prefix, client: client)
      // A directory would retry a refusal, too.
      _ = try await client.explainingOutages(by: notice, reading: prefix) {
        try await SidecarCalls.retrying(until: nil, notice) {
          try await coordinating { try await ServiceDirectory.read(prefix: prefix, client: client) }
        }
      }
      let running = Task { try await directory.run() }
      var wasStale = false
      for await update in directory.updates {
        show(isStale: update.list.isStale, &wasStale)
        show(removed: update.removed, added: update.added, changed: update.changed)
      }
      try await running.value
    }

    private func follow(_ sidecar: ServiceAPI) async throws {
      var known: [ServiceInstance] = []
      var wasStale = false
      try await sidecar.follow(name) { listed in
        show(isStale: listed == nil, &wasStale)
        let present = listed ?? known
        let knownIDs = Set(known.map(\.id))
        let presentIDs = Set(present.map(\.id))
        let unchanged = Set(known)
        show(
          removed: known.filter { !presentIDs.contains($0.id) }, added: present.filter { !knownIDs.contains($0.id) },
          changed: present.filter { knownIDs.contains($0.id) && !unchanged.contains($0) })
        known = present
      }
    }

    private func show(isStale: Bool, _ wasStale: inout Bool) {
      guard isStale != wasStale else { return }
      wasStale = isStale
      let word = isStale ? "stale" : "fresh"
      say(word, json ? "{\"event\":\"\(word)\"}" : nil, "!")
    }

    private func show(removed: [ServiceInstance], added: [ServiceInstance], changed: [ServiceInstance]) {
      for (word, sign, instances) in [("removed", "-", removed), ("added", "+", added), ("changed", "~", changed)] {
        for instance in instances {
          say(
            "\(instance.id) \(instance.address) \(instance.metadataText)",
            json ? List.jsonText(instance, event: word) : nil, sign)
        }
      }
      Console.flush()
    }

    private func say(_ text: String, _ jsonText: String?, _ sign: String) {
      print(jsonText ?? "\(sign) \(text)".printable)
    }
  }

  package init() {}
}

extension ServiceInstance {
  /// For example `a=1 b=2`.
  fileprivate var metadataText: String {
    metadata.sorted { $0.key < $1.key }.map { "\($0.key)=\($0.value)" }.joined(separator: " ")
  }
}

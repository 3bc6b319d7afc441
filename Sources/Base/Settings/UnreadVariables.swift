/// Warns of the variables that look like settings, but that a server does not read.
package struct UnreadVariables {
  private static let prefix = "LEASEHOLD_"
  /// Other commands read these, so a shell or a container may have them for those.
  private static let ofCommands: Set = ["API", "CACHE", "TOKEN_FILE", "TEST_WITHOUT_PROFILE"]
  /// Leasehold sets these: for the commands that it runs, in its image, and in its scripts and recipes.
  private static let own: Set = ["ELECTION", "FENCING_TOKEN", "KEY", "LOCK", "PIPELINE", "IMAGE", "EXAMPLES", "URL"]

  private let environment: [String: String]
  private let definitions: [SettingDefinition]
  private let reads: (String) -> Bool

  /// `reads` says whether the variable of a definition applies. A command without definitions has only flags.
  package init(
    _ environment: [String: String], definitions: [SettingDefinition] = [],
    reads: @escaping (String) -> Bool = { _ in true }
  ) {
    self.environment = environment
    self.definitions = definitions
    self.reads = reads
  }

  /// `file` is the config file, which replaces all variables.
  package func warnings(besideFile file: String? = nil) -> [String] {
    let known = Set(definitions.map(\.environmentName))
    return environment.keys.sorted().compactMap { variable in
      guard environment[variable] != "", !known.contains(variable), !describesService(variable) else { return nil }
      let warning = "unrecognized environment variable \(variable)"
      if variable.hasPrefix("ETCD_") { return file == nil && !definitions.isEmpty ? warning : nil }
      let name = String(variable.dropFirst(Self.prefix.count))
      guard variable.hasPrefix(Self.prefix), !Self.ofCommands.contains(name), !Self.own.contains(name) else {
        return nil
      }
      return "\(warning): \(remedy(for: String(name.lowercased().map { $0 == "_" ? "-" : $0 }), file))"
    }
  }

  /// Kubernetes sets NAME_SERVICE_HOST, NAME_PORT and the like for each Service, which may be called `leasehold` or `etcd`.
  private func describesService(_ variable: String) -> Bool {
    let words = variable.split(separator: "_")
    guard let port = words.firstIndex(of: "PORT") else { return variable.hasSuffix("_SERVICE_HOST") }
    let hasHost = environment[words[..<port].joined(separator: "_") + "_SERVICE_HOST"] != nil
    let isAddress = environment[variable]?.hasPrefix("tcp://") == true
    let isServicePort = words.contains("SERVICE")
    // Such as NAME_PORT_2379_TCP_PROTO.
    let isDetailOfPort = words.last != "PORT"
    return hasHost || isAddress || isServicePort || isDetailOfPort
  }

  private func remedy(for name: String, _ file: String?) -> String {
    if definitions.isEmpty { return "this command takes its settings as flags, which --help lists" }
    if SettingsReader.usualCacheSettings.contains(name) {
      let place = file.map { "below sidecar.caches.NAME in \($0)" } ?? "as in LEASEHOLD_CACHE=NAME:\(name)=VALUE"
      return "\(name) is a setting of a cache, \(place)"
    }
    guard let meant = definition(like: name) else { return "it has no effect, and --help lists the settings" }
    if let file, meant.name != "config-file" { return "write the setting \(meant.name) into \(file)" }
    return reads(meant.environmentName) ? "write \(meant.environmentName)" : "give the flag --\(meant.name)"
  }

  private func definition(like name: String) -> SettingDefinition? {
    func distance(_ definition: SettingDefinition) -> Int {
      min(editDistance(definition.name, name), editDistance(definition.name, "sidecar-" + name))
    }
    let nearest = definitions.first { $0.name == name } ?? definitions.min { distance($0) < distance($1) }
    return nearest.flatMap { distance($0) <= max(2, name.count / 3) ? $0 : nil }
  }
}

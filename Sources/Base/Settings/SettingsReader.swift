/// Reads settings from the command line, the environment and the config file. The command line has Go's syntax: one or
/// two dashes, `--name value` or `--name=value`, and flags with an optional `=true`. The precedence is etcd's: a config
/// file replaces everything else; otherwise flags override the environment, which overrides the defaults.
package struct SettingsReader {
  /// The settings of a cache that people take for settings of the process.
  static let usualCacheSettings: Set = ["ttl", "size", "root", "window", "silence", "refs", "rules", "callback"]

  let definitions: [SettingDefinition]
  let byName: [String: SettingDefinition]
  private let reads: (String) -> Bool

  /// `reads` says whether a variable applies to this command.
  package init(_ definitions: [SettingDefinition], reads: @escaping (String) -> Bool = { _ in true }) {
    self.reads = reads
    self.definitions = definitions
    byName = Dictionary(uniqueKeysWithValues: definitions.map { ($0.name, $0) })
  }

  package func read(
    arguments: [String], environment: [String: String], readFile: (String) throws -> String
  ) throws(SettingsError) -> RawSettings {
    let settings = try inspect(arguments: arguments, environment: environment, readFile: readFile)
    if let first = settings.faults.first { throw first }
    return settings
  }

  /// Like `read`, but goes on after a fault in the config file. The result contains all of them.
  package func inspect(
    arguments: [String], environment: [String: String], readFile: (String) throws -> String
  ) throws(SettingsError) -> RawSettings {
    var settings = RawSettings()
    try parse(arguments, into: &settings)
    if settings.wantsHelp || settings.wantsVersion { return settings }
    let environment = environment.filter { reads($0.key) }
    let unread = UnreadVariables(environment, definitions: definitions, reads: reads)
    let fileVariable = byName["config-file"]?.environmentName ?? ""
    let fileName = settings.values["config-file"]?.last ?? environment[fileVariable] ?? ""
    if !fileName.isEmpty {
      var fromFile = try parseFile(fileName, hostName: environment["HOSTNAME"] ?? "", readFile)
      fromFile.warnings += others(than: "config-file", in: settings)
      fromFile.warnings += hiddenVariables(environment, by: fileName, fromFile)
      fromFile.warnings += unread.warnings(besideFile: fileName)
      return warned(fromFile)
    }
    try readEnvironment(environment, into: &settings)
    settings.warnings += unread.warnings()
    return warned(settings)
  }

  /// As in etcd, an empty variable counts as not set, and every variable that is ignored causes a warning.
  private func readEnvironment(
    _ environment: [String: String], into settings: inout RawSettings
  ) throws(SettingsError) {
    for definition in definitions {
      let variable = definition.environmentName
      guard let value = environment[variable], !value.isEmpty else { continue }
      // Commands that query a sidecar read a cache name from this variable, so it may be set for them.
      let isCacheName = definition.name == "cache" && !value.contains(":")
      if settings.values[definition.name] == nil {
        settings.values[definition.name] = [try checked(value, definition, source: variable)]
        if isCacheName {
          settings.warnings.append(
            """
            \(variable) names the cache '\(value)': it is served by the default policy; to set another policy, use a \
            flag such as --cache \(value):ttl=7d
            """
          )
        }
      } else if !isCacheName {
        settings.warnings.append("\(variable) is ignored, because --\(definition.name) is given")
      }
    }
  }

  private func hiddenVariables(_ environment: [String: String], by file: String, _ fromFile: RawSettings) -> [String] {
    let caches = (fromFile.values["cache"] ?? []).map { String($0.prefix { $0 != ":" }) }
    return definitions.compactMap { definition in
      let variable = definition.environmentName
      guard let value = environment[variable], !value.isEmpty else { return nil }
      let namesThisFile = definition.name == "config-file" && value == file
      let choosesCacheForCommands = definition.name == "cache" && caches.contains(value)
      if namesThisFile || choosesCacheForCommands { return nil }
      return "\(variable) is ignored, because the config file \(file) is in use: write the setting there"
    }
  }

  private func others(than name: String, in settings: RawSettings) -> [String] {
    settings.values.keys.filter { $0 != name }.sorted().map { "--\($0) is ignored, because --config-file is given" }
  }

  private func warned(_ settings: RawSettings) -> RawSettings {
    var settings = settings
    for name in settings.values.keys.sorted() {
      switch byName[name]?.standing {
      case .ignored(let why)?:
        settings.warnings.append(settings.places.located("--\(name) has no effect: \(why)"))
      case .refused(let why)?:
        if settings.values[name]?.contains(where: { !["", "false"].contains($0) }) ?? false {
          let text = "--\(name) is not offered: \(why)"
          settings.note(SettingsError(settings.places.located(text)), of: name)
        }
      case .works?, nil: break
      }
    }
    return settings
  }

  // MARK: Command line

  private func parse(_ arguments: [String], into settings: inout RawSettings) throws(SettingsError) {
    var rest = arguments[...]
    while let argument = rest.popFirst() {
      guard argument.hasPrefix("-"), argument.count > 1 else {
        let shown = SettingsError.withoutCredentials(argument)
        throw SettingsError("unexpected argument '\(shown)': settings are given as --name value")
      }
      let body = argument.drop { $0 == "-" }
      let parts = body.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
      let name = String(parts[0])
      if name == "help" || name == "h" { settings.wantsHelp = true; continue }
      if name == "version" { settings.wantsVersion = true; continue }
      guard let definition = byName[name] else {
        var error: SettingsError = unknown("--\(name)", name)
        error.isUnknownFlag = true
        throw error
      }
      let value: String
      if parts.count == 2 {
        value = String(parts[1])
      } else if definition.kind == .flag {
        value = "true"
      } else if let next = rest.popFirst() {
        value = next
      } else {
        throw SettingsError("--\(name) needs a value")
      }
      let checkedValue = try checked(value, definition, source: "--\(name)")
      if definition.kind == .repeated {
        settings.values[name, default: []].append(checkedValue)
      } else {
        settings.values[name] = [checkedValue]
      }
    }
  }

  func unknown(_ shown: String, _ name: String) -> SettingsError {
    if definitions.contains(where: { $0.name == "cache" }), Self.usualCacheSettings.contains(name) {
      let forEngine = name == "callback" ? "; for a CI engine, write --sidecar-callback, or sidecar.callback" : ""
      return SettingsError(
        "unknown setting '\(shown)': it belongs to a cache, as in --cache NAME:\(name)=VALUE, or below sidecar.caches.NAME"
          + forEngine)
    }
    if editDistance(shown, "sidecar.caches") <= 2 {
      return SettingsError("unknown setting '\(shown)': did you mean 'sidecar.caches'?")
    }
    if ["config", "conf", "c"].contains(name), byName["config-file"] != nil {
      return SettingsError("unknown setting '\(shown)': did you mean '--config-file'?")
    }
    let nearest = definitions.map { ($0.name, editDistance($0.name, name)) }.min { $0.1 < $1.1 }
    let hint = nearest.flatMap { $0.1 <= max(2, name.count / 3) ? ": did you mean '\($0.0)'?" : nil } ?? ""
    return SettingsError("unknown setting '\(shown)'\(hint)")
  }

  // MARK: Values

  func checked(_ text: String, _ definition: SettingDefinition, source: String) throws(SettingsError) -> String {
    let value = ListText.trimmed(text)
    switch definition.kind {
    case .flag:
      switch value.lowercased() {
      case "true", "1", "t": return "true"
      case "false", "0", "f": return "false"
      default: throw SettingsError("\(source): '\(value)' is neither true nor false")
      }
    case .integer, .milliseconds:
      guard let number = Int64(value), number >= 0 else {
        throw SettingsError("\(source): '\(value)' is not a whole number of 0 or more")
      }
      return value
    case .signedInteger:
      guard Int64(value) != nil else { throw SettingsError("\(source): '\(value)' is not a whole number") }
      return value
    case .duration: return value
    case .list, .urls: return ListText.tidied(text)
    case .text, .repeated: return text
    }
  }
}

/// The Levenshtein distance, for "did you mean".
func editDistance(_ left: String, _ right: String) -> Int {
  let target = Array(right.utf8)
  var row = Array(0...target.count)
  for (line, letter) in left.utf8.enumerated() {
    var diagonal = row[0]
    row[0] = line + 1
    for column in target.indices {
      let substitution = diagonal + (letter == target[column] ? 0 : 1)
      diagonal = row[column + 1]
      row[column + 1] = min(substitution, row[column] + 1, row[column + 1] + 1)
    }
  }
  return row[target.count]
}

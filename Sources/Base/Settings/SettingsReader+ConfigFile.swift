/// Reads the config file. A fault in one setting does not keep the others from being read.
extension SettingsReader {
  /// Stands for the folder of the config file in its values.
  package static let folderVariable = "${CONFIG_DIR}"

  /// Stands for the machine's name, so that the pods of a StatefulSet can share one file.
  private static let hostVariable = "${HOSTNAME}"

  func parseFile(
    _ fileName: String, hostName: String, _ readFile: (String) throws -> String
  ) throws(SettingsError) -> RawSettings {
    let document: YAMLNode?
    do {
      document = try YAMLReader.read(try readFile(fileName))
    } catch {
      throw Self.unreadable(fileName, error)
    }
    var settings = RawSettings()
    settings.places = SettingPlaces(file: fileName)
    guard let document, !document.isNull else { return settings }
    guard let mapping = document.mapping else {
      throw SettingsError("config file \(fileName): expected 'name: value' lines")
    }
    for (key, value) in mapping {
      let name = key.text ?? ""
      do throws(SettingsError) {
        try read(key, value, file: fileName, into: &settings)
      } catch {
        settings.note(error, of: name)
      }
    }
    let folder = fileName.lastIndex(of: "/").map { String(fileName[..<$0]) } ?? "."
    settings.values = settings.values.mapValues { values in
      values.map { $0.replacing(Self.folderVariable, with: folder).replacing(Self.hostVariable, with: hostName) }
    }
    return settings
  }

  private static func unreadable(_ fileName: String, _ error: any Error) -> SettingsError {
    let reason = (error as? YAMLError).map { ":\($0.line): \($0.reason)" } ?? ": \(error)"
    return SettingsError("cannot read the config file \(fileName)\(reason)".replacing("\n", with: " "))
  }

  /// `FILE:LINE`.
  private func place(of node: YAMLNode, _ file: String) -> String { "\(file):\(node.line)" }

  private func read(
    _ key: YAMLNode, _ value: YAMLNode, file: String, into settings: inout RawSettings
  ) throws(SettingsError) {
    let name = key.text ?? ""
    let place = place(of: key, file)
    if name == "sidecar" {
      try readSidecar(value, place: place, file: file, into: &settings)
    } else if name == "caches" {
      settings.places.note("cache", key)
      try readCaches(value, place: place, file: file, into: &settings)
    } else if let keys = ConfigFileSections.keys[name] {
      try readSection(value, name, keys, place: place, file: file, into: &settings)
    } else if let definition = byName[name] {
      settings.places.note(name, key)
      settings.values[name] = try values(of: value, definition, place: "\(place), key '\(name)'")
    } else {
      throw SettingsError("\(place): " + unknown(name, name).description)
    }
  }

  private func readSection(
    _ content: YAMLNode, _ section: String, _ keys: [String: String], place: String, file: String,
    into settings: inout RawSettings
  ) throws(SettingsError) {
    if content.isNull { return }
    guard let mapping = content.mapping else {
      throw SettingsError("\(place): \(section) must hold 'name: value' lines")
    }
    for (key, value) in mapping {
      let name = "\(section).\(key.text ?? "")"
      let place = self.place(of: key, file)
      let flag = keys[key.text ?? ""]
      do throws(SettingsError) {
        if let inner = ConfigFileSections.keys[name] {
          try readSection(value, name, inner, place: place, file: file, into: &settings)
        } else if let flag, let definition = byName[flag] {
          settings.places.note(flag, key)
          let values = try values(of: value, definition, place: "\(place), key '\(name)'")
          if let values { settings.values[flag] = values }
        } else {
          throw SettingsError("\(place): unknown key '\(name)'")
        }
      } catch {
        settings.note(error, of: flag ?? name)
      }
    }
  }

  /// `sidecar:` contains `api`, `events`, … (the flags without `sidecar-`) and `caches:`, a mapping of policies.
  private func readSidecar(
    _ section: YAMLNode, place: String, file: String, into settings: inout RawSettings
  ) throws(SettingsError) {
    guard let mapping = section.mapping else { throw SettingsError("\(place): sidecar must hold 'name: value' lines") }
    for (key, value) in mapping {
      let name = key.text ?? ""
      let flag = name == "caches" ? "cache" : "sidecar-\(name)"
      let place = self.place(of: key, file)
      settings.places.note(flag, key)
      do throws(SettingsError) {
        if name == "caches" {
          try readCaches(value, place: place, file: file, into: &settings)
        } else if name == "callback" {
          settings.values[flag] = [try callbackText(of: value, place: "\(place), key 'sidecar.callback'")]
        } else if let definition = byName[flag] {
          // For text settings a missing value means an empty text, which is a valid prefix.
          let standard = definition.kind == .text ? [""] : nil
          settings.values[flag] =
            try values(of: value, definition, place: "\(place), key 'sidecar.\(name)'") ?? standard
        } else {
          throw SettingsError("\(place): " + unknown("sidecar.\(name)", flag).description)
        }
      } catch {
        settings.note(error, of: flag)
      }
    }
  }

  private func readCaches(
    _ section: YAMLNode, place: String, file: String, into settings: inout RawSettings
  ) throws(SettingsError) {
    guard let mapping = section.mapping else {
      throw SettingsError("\(place): sidecar.caches must map each cache's name to its policy")
    }
    for (key, value) in mapping {
      let name = key.text ?? ""
      settings.places.note("cache \(name)", key)
      if let policy = value.mapping {
        for (field, _) in policy { settings.places.note("cache \(name) \(field.text ?? "")", field) }
      }
      do throws(SettingsError) {
        let policy = try cachePolicy(name, value, place: self.place(of: key, file))
        settings.values["cache", default: []].append(policy)
      } catch {
        settings.note(error, of: "cache")
      }
    }
  }

  /// Every key of the config file, with its flag.
  package var fileKeys: [(key: String, flag: String)] {
    var keys = definitions.map { (key: $0.name, flag: $0.name) }
    for (section, flags) in ConfigFileSections.keys {
      keys += flags.filter { byName[$0.value] != nil }.map { ("\(section).\($0.key)", $0.value) }
    }
    for name in byName.keys where name.hasPrefix("sidecar-") {
      keys.append((name.replacing("sidecar-", with: "sidecar.", maxReplacements: 1), name))
    }
    return keys + [("sidecar.caches", "cache"), ("caches", "cache")]
  }
}

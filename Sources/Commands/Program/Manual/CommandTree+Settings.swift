import LeaseholdSettings

/// `node` and `sidecar` read their settings themselves, so the argument parser does not know them.
extension CommandTree {
  /// Nil for a command that the argument parser describes completely.
  static func settings(of path: [String]) -> [Section]? {
    switch path {
    case ["node"]: sections(SettingDefinition.nodeGroups) { _ in true }
    // etcd's own variables do not apply to the sidecar, see `SidecarCommand`.
    case ["sidecar"]: sections(SettingDefinition.sidecarGroups) { !$0.hasPrefix("ETCD_") }
    default: nil
    }
  }

  private static func sections(
    _ groups: [(title: String, settings: [SettingDefinition])], hasVariable: (String) -> Bool
  ) -> [Section] {
    let keys = Dictionary(grouping: SettingsReader(groups.flatMap(\.settings)).fileKeys, by: \.flag)
    return groups.compactMap { title, settings in
      let options = settings.filter { $0.standing == .works }.map { setting in
        var option = Argument(setting)
        if hasVariable(setting.environmentName) { option.variable = setting.environmentName }
        // A key within a section is the usual one.
        option.fileKey = keys[setting.name]?.map(\.key).min {
          ($0.contains(".") ? 0 : 1, $0.count, $0) < ($1.contains(".") ? 0 : 1, $1.count, $1)
        }
        return option
      }
      return options.isEmpty ? nil : Section(title: title, options: options)
    }
  }
}

extension CommandTree.Argument {
  fileprivate init(_ setting: SettingDefinition) {
    let values = ValueKind(name: "--\(setting.name)", valueName: "")
    self.init(
      kind: setting.kind == .flag ? .flag : .option, names: ["--\(setting.name)"],
      valueName: setting.kind.placeholder(values), help: setting.help, standard: setting.standard,
      isRepeatable: setting.kind == .repeated, values: values)
  }
}

extension SettingDefinition.Kind {
  fileprivate func placeholder(_ values: ValueKind) -> String {
    switch (self, values) {
    case (_, .file): "file"
    case (_, .folder): "folder"
    case (.integer, _), (.signedInteger, _): "number"
    case (.milliseconds, _): "milliseconds"
    case (.duration, _): "duration"
    case (.list, _): "list"
    case (.urls, _): "urls"
    case (.text, _), (.flag, _), (.repeated, _): "value"
    }
  }
}

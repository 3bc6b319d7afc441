/// One setting of `leasehold node`. Each line of the table in `SettingDefinition+NodeSettings.swift` defines a flag, an
/// environment variable and a key of the config file.
package struct SettingDefinition: Sendable {
  package enum Kind: Sendable, Equatable {
    case text
    case flag
    case integer
    /// A whole number that may be negative.
    case signedInteger
    /// A plain number in milliseconds (etcd's `heartbeat-interval`).
    case milliseconds
    /// A duration such as `5m` or `10s`.
    case duration
    /// Comma-separated parts.
    case list
    /// Comma-separated URLs.
    case urls
    /// May be given several times; all values are kept.
    case repeated
  }

  package enum Support: Sendable, Equatable {
    case works
    /// A setting of etcd that is accepted without effect. A warning says why.
    case ignored(why: String)
    /// A setting of etcd that would do harm if it were ignored silently, so the start fails. An empty value and `false`
    /// are accepted.
    case refused(why: String)
  }

  package var name: String
  package var kind: Kind
  /// The default, as the user would type it; nil for none.
  package var standard: String?
  package var help: String
  package var standing: Support
  /// Nil for the usual prefix, see `environmentName`.
  private var environmentPrefix: String?

  package init(
    _ name: String, _ kind: Kind, standard: String? = nil, _ help: String, standing: Support = .works,
    environmentPrefix: String? = nil
  ) {
    self.environmentPrefix = environmentPrefix
    self.name = name
    self.kind = kind
    self.standard = standard
    self.help = help
    self.standing = standing
  }

  /// As in etcd, `ETCD_` and the flag in upper case with underscores. Leasehold's own settings begin with `LEASEHOLD_`.
  package var environmentName: String {
    let isOurs =
      ["cache", "quota-alarm-manual", "promote-learners", "crl-check"].contains(name) || name.hasPrefix("sidecar-")
    let prefix = environmentPrefix ?? (isOurs ? "LEASEHOLD_" : "ETCD_")
    return prefix + name.uppercased().map { $0 == "-" ? "_" : String($0) }.joined()
  }
}

/// An invalid setting. The description is a single line that names the setting, its source, and the remedy.
package struct SettingsError: Error, Hashable, CustomStringConvertible {
  package var description: String
  package var isUnknownFlag: Bool = false

  /// - Parameter description: control characters are escaped, because values in it could otherwise control the
  ///   terminal.
  package init(_ description: String) {
    self.description = description.unicodeScalars.reduce(into: "") { text, scalar in
      if scalar == "\u{a0}" { return text += "<no-break space>" }
      text += scalar.properties.generalCategory == .control ? scalar.escaped(asASCII: false) : String(scalar)
    }
  }
}

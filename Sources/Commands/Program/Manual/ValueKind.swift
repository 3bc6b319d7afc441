import AccessLogs

/// What a shell can offer as the value of an option.
enum ValueKind: Hashable {
  /// Nothing: it is a name, a number or an address.
  case text
  case file
  case folder
  case words([String])

  private static let folders: Set = ["--data-dir", "--wal-dir", "--root", "--dir", "--out"]
  /// Beside those whose name ends with `-file`. Sockets are files, too.
  private static let files: Set = [
    "--cacert", "--cert", "--key", "--events", "--sidecar-events", "--sidecar-syslog", "--log-outputs",
    "--socket",
  ]
  private static let words: [String: [String]] = [
    "--metrics": ["basic", "extensive"],
    "--initial-cluster-state": ["new", "existing"],
    "--auto-compaction-mode": ["periodic", "revision"],
    "--log-level": ["debug", "info", "warn", "error", "panic", "fatal"],
    "--log-format": ["console", "json"],
    "--crl-check": ["strict", "listed"],
    "--tls-min-version": ["TLS1.2", "TLS1.3"],
    "--tls-max-version": ["TLS1.2", "TLS1.3"],
    "--sidecar-format": AccessLogFormat.names,
    "--layout": ["{key}", "nginx", "bazel-disk", "bazel-remote", "buildgrid"],
  ]

  /// Empty for the other kinds.
  var words: [String] { if case .words(let words) = self { words } else { [] } }

  /// `name`: the option's, with its dashes. `valueName`: the placeholder that the command gives to its value.
  init(name: String, valueName: String) {
    if let words = Self.words[name] {
      self = .words(words)
    } else if Self.folders.contains(name) {
      self = .folder
    } else if Self.files.contains(name) || name.hasSuffix("-file") || valueName == "file" {
      self = .file
    } else {
      self = .text
    }
  }
}

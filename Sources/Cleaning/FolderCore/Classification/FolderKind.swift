/// What the name of a folder suggests. `FolderEvidence` checks that against the folder's content.
package enum FolderKind: Int, Sendable {
  /// One or two hex digits: a store spreads its files over such folders.
  case shard
  /// It describes the folders beside it.
  case index
  /// It may do so, but stores of artifacts use its name too.
  case possibleIndex
  case settings
  case credentials
  /// `bin`
  case programs
  /// `src` and `lib`
  case code
  /// Another folder of an installation, such as `share`.
  case installation
  /// It holds or describes installed packages.
  case packages
  /// It holds what somebody has added to a program.
  case plugins
  /// It holds a person's keys or settings, and is never a cache.
  case personal
  /// `.cache` and `.local`, which many programs share.
  case shared
  case hidden
  case other

  private static let maxShardDigits = 2

  private static let byName = NameTable<FolderKind>([
    .settings: "conf config settings",
    .credentials: "credentials keys keystore secrets",
    .programs: "bin sbin",
    .code: "lib source sources src",
    .installation: "etc include info lib64 libexec man share",
    .packages: "_tool dist-packages node_modules site-packages",
    .plugins: "addons extensions plugins",
    .personal: ".aws .azure .config .docker .gnupg .kube .mozilla .password-store .pki .ssh .thunderbird",
    .shared: ".cache .local",
  ])

  private static let byWord = NameTable<FolderKind>([
    .index: "catalog index indexes indices journal manifests meta metadata refs wal",
    .possibleIndex: "database db locks snap snapshots",
  ])

  package init(ofFolder path: FolderPath) { self = path.withLastName { FolderKind(Name($0)) } }

  init(_ name: Name) {
    if name.isHex, (1...Self.maxShardDigits).contains(name.bytes.count) {
      self = .shard
    } else if let kind = Self.byName[name] {
      self = kind
    } else if name.ends(with: ".dist-info") || name.ends(with: ".egg-info") {
      self = .packages
    } else {
      self = Self.byWord[name.onlyWord] ?? (name.isHidden ? .hidden : .other)
    }
  }

  /// Whether this name is that of the other folder, followed by a word for an index: rclone's `vfsMeta` beside `vfs`.
  static func isIndex(_ name: [UInt8], of other: [UInt8]) -> Bool {
    guard name.count > other.count, name.starts(with: other) else { return false }
    let isJoined = name[other.count] != UInt8(ascii: "-")
    return isJoined && name[other.count...].withUnsafeBufferPointer { byWord[Name($0).onlyWord] == .index }
  }

  /// Whether the class of the folder above depends on what is in such a folder.
  package var isTelling: Bool {
    switch self {
    case .shard, .personal, .shared, .hidden, .other: false
    default: true
    }
  }
}

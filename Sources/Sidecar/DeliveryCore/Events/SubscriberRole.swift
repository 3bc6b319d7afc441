/// What a subscriber is, as far as its name tells. Nothing else takes such a name apart.
///
///     janitor-CACHE[-exec][@MACHINE][-dry-run]     callback[-CACHE][:pipelines|:dry-run]@MACHINE
package struct SubscriberRole: Hashable, Sendable {
  package enum Kind: Hashable, Sendable {
    /// `stem` is its name without the machine.
    case janitor(stem: String)
    /// A janitor that passes each eviction to the command of `--exec`. It has no disk.
    case command
    case callback(CallbackName)
    /// A user's own program, or a janitor with a name of the user's choice.
    case program
  }

  package static let dryRunSuffix: String = "-dry-run"
  static let janitorPrefix: String = "janitor"
  private static let commandSuffix: String = "-exec"

  package let kind: Kind
  /// What follows the first `@`.
  package let machine: String?
  package let isDryRun: Bool

  package init(_ name: String) {
    let stem: Substring = name.prefix { $0 != "@" }
    machine = stem.endIndex == name.endIndex ? nil : String(name[stem.endIndex...].dropFirst())
    isDryRun = name.hasSuffix(Self.dryRunSuffix)
    if stem.hasPrefix(Self.janitorPrefix) {
      kind = stem.hasSuffix(Self.commandSuffix) ? .command : .janitor(stem: String(stem))
    } else {
      kind = CallbackName(name).map(Kind.callback) ?? .program
    }
  }

  package var callback: CallbackName? { if case .callback(let name) = kind { name } else { nil } }
  /// Whether it is a callback that calls for no eviction.
  package var isTrial: Bool { callback?.isDryRun == true }
  package var isJanitor: Bool { hasRoot || kind == .command }
  /// Whether it cleans a folder, a bucket or a container engine.
  package var hasRoot: Bool { if case .janitor = kind { true } else { false } }

  /// Nil unless this is the janitor of an attached or a further root of this cache.
  package func machine(withRootOf cache: String) -> String? {
    kind == .janitor(stem: CacheRoots.janitor(of: cache)) ? machine : nil
  }
}

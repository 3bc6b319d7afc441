/// The parts of the name under which a callback subscribes: `callback-CACHE@MACHINE` for evictions,
/// `callback-CACHE:dry-run@MACHINE` for those of a dry run, and `callback-CACHE:pipelines@MACHINE` or `callback:pipelines@MACHINE`
/// for the events of a CI engine.
package struct CallbackName: Hashable, Sendable {
  private static let word = "callback"
  private static let engineSuffix = ":pipelines"
  private static let dryRunSuffix = ":dry-run"

  /// Nil for the sidecar's own setting.
  package let cache: String?
  package let isForEngine: Bool
  package let isDryRun: Bool
  package let machine: String

  package init(cache: String?, isForEngine: Bool, isDryRun: Bool = false, machine: String) {
    self.cache = cache
    self.isForEngine = isForEngine
    self.isDryRun = isDryRun
    self.machine = machine
  }

  /// Nil for the name of another subscriber. See `SubscriberRole`.
  init?(_ name: String) {
    guard name.hasPrefix(Self.word), let at = name.firstIndex(of: "@") else { return nil }
    var middle = name[..<at].dropFirst(Self.word.count)
    isForEngine = middle.hasSuffix(Self.engineSuffix)
    if isForEngine { middle = middle.dropLast(Self.engineSuffix.count) }
    isDryRun = middle.hasSuffix(Self.dryRunSuffix)
    if isDryRun { middle = middle.dropLast(Self.dryRunSuffix.count) }
    guard middle.hasPrefix("-") || (middle.isEmpty && isForEngine) else { return nil }
    cache = middle.isEmpty ? nil : String(middle.dropFirst())
    machine = String(name[at...].dropFirst())
  }

  /// The name under which a server reports its disk, on whichever machine it is.
  package static func short(in cache: String) -> String { "\(word)-\(cache)" }

  package var text: String {
    let suffix: String = isForEngine ? Self.engineSuffix : isDryRun ? Self.dryRunSuffix : ""
    return "\(cache.map(Self.short) ?? Self.word)\(suffix)@\(machine)"
  }
}

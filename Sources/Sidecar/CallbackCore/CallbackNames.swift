import DeliveryCore
import Primitives

/// The subscribers' names that the callbacks of one data directory have. They are stored there, so that they outlive a
/// container's host name, and can be forgotten after their settings have gone.
package struct CallbackNames: Hashable, Sendable {
  /// A socket that gets the events of a CI engine.
  package struct Engine: Hashable, Sendable {
    package let socketPath: String
    package let name: String
    package var kinds: Set<EventKind> = []
    /// The names of the socket's further settings. Each keeps its position, because its setting may get another socket.
    package var furtherNames: Set<String> = []
    /// Events may still wait under these names.
    package var formerNames: Set<String> = []

    package init(socketPath: String, name: String) {
      self.socketPath = socketPath
      self.name = name
    }

    package var allNames: Set<String> { furtherNames.union(formerNames).union([name]) }
  }

  /// With the longest name of a cache, a subscriber's name still fits its limit.
  private static let maxMachineCharacters = 40
  private static let checksumCharacters = 9

  private let machine: String
  /// The names that may exist in the store.
  package var taken: Set<String> = []

  /// `stored` is an earlier `text`, or empty. Its machine stays.
  package init(stored: String, machine given: String) {
    let lines = stored.split(separator: "\n").map(String.init).filter(Subscription.isValidName)
    taken = Set(lines.dropFirst())
    machine = lines.first ?? Self.usable(given)
  }

  package var text: String { ([machine] + taken.sorted()).joined(separator: "\n") + "\n" }

  package func name(ofEvictionsIn cache: String, isDryRun: Bool = false) -> String {
    CallbackName(cache: cache, isForEngine: false, isDryRun: isDryRun, machine: machine).text
  }

  /// One for each socket, which has the name of its first setting. The events under a name without a setting go to the first
  /// socket, because that setting may have moved.
  package func engines(of plan: CallbackPlan) -> [Engine] {
    let ofCaches = plan.caches.sorted { $0.key < $1.key }.map { (cache: Optional($0.key), settings: $0.value) }
    let all = (plan.engine.map { [(cache: nil, settings: $0)] } ?? []) + ofCaches
    var unclaimed = taken.filter { SubscriberRole($0).callback?.isForEngine == true }
    var engines: [Engine] = []
    for (cache, settings) in all where !settings.kinds.isEmpty {
      let name = CallbackName(cache: cache, isForEngine: true, machine: machine).text
      unclaimed.remove(name)
      let place = engines.firstIndex { $0.socketPath == settings.socketPath } ?? engines.count
      if place == engines.count {
        engines.append(Engine(socketPath: settings.socketPath, name: name))
      } else {
        engines[place].furtherNames.insert(name)
      }
      engines[place].kinds.formUnion(settings.kinds)
    }
    if !engines.isEmpty { engines[0].formerNames.formUnion(unclaimed) }
    return engines
  }

  private static func usable(_ name: String) -> String {
    if Subscription.isValidName(name), name.count <= maxMachineCharacters { return name }
    let start = name.filter { Subscription.isValidName(String($0)) }.prefix(maxMachineCharacters - checksumCharacters)
    return "\(start)-\(String(CRC32C.checksum(Array(name.utf8)), radix: 16))"
  }
}

import DeliveryCore
import Primitives

/// The subscribers' names that the callbacks of one data directory have. They are stored there, so that they outlive a
/// container's host name, and can be forgotten after their settings have gone.
package struct CallbackNames: Hashable, Sendable {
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

  /// The name under which a server reports its disk, on whichever machine it is.
  package static func shortName(in cache: String) -> String { CallbackReport.prefixOfNames + cache }

  package func name(of lane: CallbackLane, in cache: String) -> String {
    "\(Self.shortName(in: cache))\(lane == .notices ? ":pipelines" : "")@\(machine)"
  }

  private static func usable(_ name: String) -> String {
    if Subscription.isValidName(name), name.count <= maxMachineCharacters { return name }
    let start = name.filter { Subscription.isValidName(String($0)) }.prefix(maxMachineCharacters - checksumCharacters)
    return "\(start)-\(String(CRC32C.checksum(Array(name.utf8)), radix: 16))"
  }
}

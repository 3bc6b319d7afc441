import ArgumentParser
import CommandSupport
import LeaseholdNodeAccess
import LeaseholdServiceSupport
import Primitives
import SidecarCore
import SystemCalls
import TextFormats

package struct EvictCommand: AsyncParsableCommand {
  package static let configuration = CommandConfiguration(
    commandName: "evict", abstract: "Evict entries now, and notify every subscriber.",
    discussion:
      "For a folder or a prefix, the command shows how much would be deleted, and asks if it runs on a terminal.")

  @OptionGroup var options: CacheOptions
  @OptionGroup var place: PinPlace

  @Flag(name: [.short, .long], help: "Do not ask.")
  var yes = false

  @Argument(
    help: """
      Keys or paths. A folder, or a key prefix followed by *, such as 'gcc/*', stands for all its entries that are \
      not pinned.
      """)
  var keys: [String]

  package init() {}

  package mutating func run() async throws {
    let names = try await EntryNames(&options, for: keys.first)
    // A use that is reported after the eviction would cancel it.
    try await names.awaitReportsOfEngine()
    var failures = KeyFailures()
    for argument in keys { try await failures.attempt { try await evict(argument: argument, names) } }
    try failures.exitIfAny()
  }

  private func evict(argument: String, _ names: EntryNames) async throws {
    switch try await target(of: argument, names) {
    case .key(let key):
      try await evict(key, names)
    case .part(let key):
      throw CommandFailure(
        "\(argument) is a part of the entry \(key), which can only be deleted as a whole: name that entry",
        code: .usage)
    case .prefix(let prefix): try await evictAll(withPrefix: prefix, named: argument, names)
    }
  }

  /// An entry whose key ends with a star is meant by that key.
  private func target(of argument: String, _ names: EntryNames) async throws -> EntryTarget {
    let literal = try names.target(argument)
    guard !place.exact, argument.hasSuffix("*"), case .key(let key) = literal else { return literal }
    let path = EntryNames.path(of: Bytes(Invocation.typedBytes(of: key)), in: "entries")
    let exists = try await names.client.send(.GET, options.path(path)).status == 200
    guard exists else { return try names.target(argument, allowsStar: true) }
    Console.warn("\(argument.printable) is itself a key, so only that entry is evicted, and not the prefix")
    return literal
  }

  private func evict(_ key: String, _ names: EntryNames) async throws {
    do {
      _ = try await names.succeed(.DELETE, "entries", Bytes(Invocation.typedBytes(of: key)))
    } catch let failure as CommandFailure where failure.code == .unknown && names.mayRead {
      let advice = try await names.advice(forUnmatched: key, isPrefix: false)
      throw CommandFailure("\(failure); \(advice)", code: .unknown)
    }
    options.say("evicting", key: key)
  }

  private func evictAll(withPrefix prefix: String, named argument: String, _ names: EntryNames) async throws {
    let all = try await names.entries(withPrefix: prefix)
    if let share = names.share { Console.warn("this reaches only the share \(share): repeat it at the other nodes") }
    guard !all.isEmpty else {
      let advice = try await names.advice(forUnmatched: prefix, isPrefix: true)
      throw CommandFailure("\(argument) has no entries; \(advice)", code: .unknown)
    }
    let entries = all.filter { !$0.isPinned }
    guard !entries.isEmpty else {
      throw CommandFailure("\(argument.printable) has no entries without a pin", code: .unknown)
    }
    let bytes = ByteSum(of: entries.lazy.map(\.sizeBytes)).bytes
    Console.complain("\(argument.printable) has \(Figures.count(entries.count, "entry")) (\(Figures.bytes(bytes))).")
    if all.count > entries.count {
      Console.complain("Pins keep \(Figures.count(all.count - entries.count, "entry")) more.")
    }
    guard yes || !Console.hasPerson || Console.asks("Evict them?") else {
      throw CommandFailure("nothing was evicted; answer y, or give --yes to evict without the question")
    }
    for entry in entries {
      let answer = try await names.client.send(.DELETE, options.path(EntryNames.path(of: entry.key, in: "entries")))
      // It may have gone with an entry that it refers to.
      if answer.status != 404 { _ = try SidecarClient.checked(answer) }
      let key = entry.key.text ?? "\(entry.key)"
      if options.json { options.say("evicting", key: key) } else { print("evicting \(key.printable)") }
    }
  }
}

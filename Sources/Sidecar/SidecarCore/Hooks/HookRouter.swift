import AccessLogs
import Primitives

/// Finds the cache that a syslog line belongs to: the one named by its tag (nginx: `tag=ccache`), or the one whose
/// prefix matches the path.
package struct HookRouter: Sendable {
  package enum Destination: Hashable, Sendable {
    case cache(String, LineMeaning)
    /// The cache is unknown. A report that ends here is lost: its tag names no cache, and the prefixes are ambiguous.
    case nobody(LineMeaning)
  }

  private struct Target {
    var mapping: HookMapping
    /// The cache's name in the characters that nginx's `tag=` allows: letters, digits and `_`.
    var tag: [UInt8]
  }

  private let targets: [Target]

  /// Default tags of the senders. They count as no tag.
  private static let ownNames = ["nginx", "haproxy"]

  package init(_ mappings: [HookMapping]) {
    targets = mappings.map { Target(mapping: $0, tag: Self.tag(Array($0.cache.utf8)[...])) }
  }

  private static func tag(_ name: ArraySlice<UInt8>) -> [UInt8] {
    name.map { $0 == UInt8(ascii: "-") || $0 == UInt8(ascii: ".") ? UInt8(ascii: "_") : $0 }
  }

  package func destination(of line: SyslogLine) -> Destination {
    if let mapping = mapping(named: line.tag) { return .cache(mapping.cache, mapping.meaning(of: line.message)) }
    let isNamed = !line.tag.isEmpty && !Self.ownNames.contains { line.tag.elementsEqual($0.utf8) }
    let readings = readings(of: line.message)
    let meanings = zip(targets, readings).map { $0.mapping.meaning(of: $1) }
    if !isNamed, meanings.count == 1 { return cache(0, meanings[0]) }
    // The longest matching prefix is the most specific one.
    let fitting = meanings.indices.filter { meanings[$0] != .outside && meanings[$0] != .unreadable }
    let folders = fitting.map { targets[$0].mapping.folderBytes(of: readings[$0]) }
    guard let longest = folders.max(), let place = zip(fitting, folders).first(where: { $0.1 == longest })?.0 else {
      return .nobody(meanings.contains(.outside) ? .outside : .unreadable)
    }
    let isCertain = folders.count { $0 == longest } == 1 && !(isNamed && longest == 0)
    return isCertain ? cache(place, meanings[place]) : .nobody(meanings[place])
  }

  private func cache(_ place: Int, _ meaning: LineMeaning) -> Destination {
    .cache(targets[place].mapping.cache, targets[place].mapping.shared(meaning))
  }

  /// A message in the format of each cache. It is parsed only once for consecutive caches with the same format.
  private func readings(of message: ArraySlice<UInt8>) -> [AccessLogReading?] {
    var last: (format: AccessLogFormat, reading: AccessLogReading?)?
    return targets.map { target in
      if let last, last.format == target.mapping.format { return last.reading }
      let reading = target.mapping.format.read(message.span)
      last = (target.mapping.format, reading)
      return reading
    }
  }

  /// The cache with exactly this name, otherwise the only one that the tag can refer to.
  private func mapping(named tag: ArraySlice<UInt8>) -> HookMapping? {
    if tag.isEmpty { return nil }
    if let exact = targets.first(where: { $0.mapping.cache.utf8.elementsEqual(tag) }) { return exact.mapping }
    let plain = Self.tag(tag)
    let meant = targets.filter { $0.tag == plain }
    return meant.count == 1 ? meant[0].mapping : nil
  }
}

import LeaseholdServiceSupport
import SidecarCore
import TextFormats

/// A config file that `leasehold cluster` has written. Changing a value keeps all that the user has added.
package struct ConfigText {
  private var lines: [Substring]

  package init(_ text: String) {
    lines = text.replacing("\r\n", with: "\n").split(separator: "\n", omittingEmptySubsequences: false)
  }

  package var text: String { lines.joined(separator: "\n") }

  /// Whether the data is where the package's service may write.
  var isForService: Bool { value(of: "data-dir").map { "\($0)/".hasPrefix(ClusterFolder.serviceData) } ?? false }

  /// A `--cache` as a line below `sidecar.caches`.
  package static func line(ofCache flag: String) throws -> String {
    let (name, settings) = try CachePolicy.settings(ofFlag: flag)
    let fields = settings.map { "\($0.key): \(JSONValue.text($0.value).jsonText)" }.joined(separator: ", ")
    return "    \"\(name)\": {\(fields)}"
  }

  /// The value of a key at the top or in a section, as it is written.
  package func value(of key: String, in section: String? = nil) -> String? {
    guard let place = place(of: key, in: section) else { return nil }
    let text = lines[place].drop { $0 == " " }.dropFirst(key.count + 1).drop { $0 == " " }
    if let quote = text.first, "\"'".contains(quote) { return String(text.dropFirst().prefix { $0 != quote }) }
    return String(text.firstRange(of: " #").map { text[..<$0.lowerBound] } ?? text).trimmed
  }

  /// Sets a key at the top, or in one of the file's sections.
  package mutating func set(_ key: String, _ value: String, in section: String? = nil) {
    let line = "\(key): \(JSONValue.text(value).jsonText)"
    if let place = place(of: key, in: section) {
      lines[place] = lines[place].prefix { $0 == " " } + line
    } else if let section, let start = place(of: section, in: nil) {
      let firstSetting = lines[(start + 1)...].first { $0.drop { $0 == " " }.first.map { $0 != "#" } ?? false }
      lines.insert((firstSetting?.prefix { $0 == " " } ?? "  ") + line[...], at: start + 1)
    } else {
      lines.insert(line[...], at: (place(of: "name", in: nil) ?? -1) + 1)
    }
  }

  private func place(of key: String, in section: String?) -> Int? {
    guard let section else { return lines.firstIndex { $0.hasPrefix("\(key):") } }
    guard let start = place(of: section, in: nil) else { return nil }
    let body = lines[(start + 1)...].prefix { $0.isEmpty || $0.hasPrefix(" ") || $0.hasPrefix("#") }
    return body.firstIndex { $0.drop { $0 == " " }.hasPrefix("\(key):") }
  }
}

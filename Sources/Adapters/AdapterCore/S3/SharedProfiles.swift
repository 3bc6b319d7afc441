import Primitives

/// The profiles in one of AWS' shared files, `~/.aws/credentials` or `~/.aws/config`.
package struct SharedProfiles: Hashable, Sendable {
  /// By the section's name, without `profile`. A setting below another one is called `s3.addressing_style`.
  private var sections: [String: [String: String]] = [:]
  package let path: String

  /// No file.
  package init() { path = "" }

  /// - Parameter path: names the file in messages.
  package init(parsing content: [UInt8], path: String) throws(BucketFault) {
    self.path = path
    let text: String
    do throws(UTF8Text.Failure) { text = try UTF8Text.read(content) } catch {
      throw .settings("\(path): \(error)")
    }
    var section: String?
    var parent: String?
    var last: (name: String, indent: Int)?
    for (index, line) in text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline).enumerated() {
      let content = Self.trimmed(line)
      if content.isEmpty || content.hasPrefix("#") || content.hasPrefix(";") { continue }
      func fault(_ why: String) -> BucketFault { .settings("\(path), line \(index + 1): \(why)") }
      // A line that is indented further than its setting continues the value.
      let indent = line.prefix(while: \.isWhitespace).count
      if let section, let last, indent > last.indent, parent == nil || !content.contains(where: { "=:".contains($0) }) {
        let former = sections[section]?[last.name] ?? ""
        (sections[section, default: [:]][last.name], parent) = (
          former.isEmpty ? String(content) : "\(former) \(content)", nil
        )
        continue
      }
      if content.hasPrefix("[") {
        guard let end = content.firstIndex(of: "]") else { throw fault("a [ without ]") }
        section = Self.sectionName(content[content.index(after: content.startIndex)..<end])
        (parent, last) = (nil, nil)
        continue
      }
      guard let equals = content.firstIndex(where: { $0 == "=" || $0 == ":" }) else {
        throw fault("neither [profile] nor name = value")
      }
      let name = Self.trimmed(content[..<equals]).lowercased()
      guard let section else { throw fault("'\(name)' comes before the first [profile]") }
      let rest = content[content.index(after: equals)...]
      // Quotes and # in a command are the shell's.
      let value = name == "credential_process" ? String(Self.trimmed(rest)) : Self.value(rest)
      if indent > last?.indent ?? 0, let parent {
        sections[section, default: [:]]["\(parent).\(name)"] = value
      } else {
        sections[section, default: [:]][name] = value
        (parent, last) = (value.isEmpty ? name : nil, (name, indent))
      }
    }
  }

  package func has(_ profile: String) -> Bool { sections[profile] != nil }

  /// Nil if the setting is missing or empty.
  package func value(_ profile: String, _ name: String) -> String? {
    sections[profile]?[name].flatMap { $0.isEmpty ? nil : $0 }
  }

  /// A setting of `[services NAME]`.
  func service(_ name: String, _ setting: String) -> String? { value("services \(name)", setting) }

  /// `profile x` is `x`; other kinds of sections keep their first word.
  private static func sectionName(_ text: Substring) -> String {
    let words = text.split(maxSplits: 1) { $0 == " " || $0 == "\t" }
    guard let first = words.first else { return "" }
    guard words.count == 2 else { return unquoted(first) }
    let name = unquoted(trimmed(words[1]))
    return first == "profile" ? name : "\(first) \(name)"
  }

  /// Without a comment, which begins after a space, and without quotes, which neither keys nor names contain.
  private static func value(_ text: Substring) -> String {
    var text = text
    var last: Character = " "
    if let comment = text.indices.first(where: { index in
      defer { last = text[index] }
      return (text[index] == "#" || text[index] == ";") && (last == " " || last == "\t") && index != text.startIndex
    }) {
      text = text[..<comment]
    }
    return unquoted(trimmed(text))
  }

  private static func unquoted(_ text: Substring) -> String {
    for quote in ["\"", "'"] where text.count >= 2 && text.hasPrefix(quote) && text.hasSuffix(quote) {
      return String(text.dropFirst().dropLast())
    }
    return String(text)
  }

  private static func trimmed(_ text: Substring) -> Substring {
    var text = text.drop { $0.isWhitespace }
    while text.last?.isWhitespace == true { text.removeLast() }
    return text
  }
}

import HostSupport
import Primitives
import TextFormats

/// Keeps the position of an interrupted import in a file: the path of the last registered file, and the subject of the
/// import.
package struct ImportPosition {
  private static let headline = "leasehold import 1"

  package let path: String
  private let subject: String

  /// - Parameter subject: cache, directory and layout. It is an error if the file belongs to another import.
  package init(path: String, subject: String) {
    self.path = path
    self.subject = subject
  }

  /// Returns an empty array if there is no file.
  package func load() throws(JanitorError) -> [[UInt8]] {
    let bytes: [UInt8]
    switch WholeFile.read(path, maxBytes: 64 * 1024) {
    case .success(let content): bytes = content
    case .failure(let failure): if failure.isAbsent { return [] } else { throw .directory(path, failure.reason) }
    }
    let lines = bytes.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
    guard lines.count == 4, lines[0].elementsEqual(Self.headline.utf8), let position = Self.decoded(lines[2]),
      !position.isEmpty
    else { throw .directory(path, "not a progress file of an import; remove the file to start again") }
    guard lines[1].elementsEqual(subject.utf8) else {
      throw .directory(path, "belongs to another import (\(String(decoding: lines[1], as: UTF8.self)))")
    }
    return position
  }

  package func save(_ position: [[UInt8]]) throws(JanitorError) {
    let encoded = position.map { Base64.text(of: Bytes($0)) }.joined(separator: "/")
    let text = "\(Self.headline)\n\(subject)\n\(encoded)\n"
    if let reason = WholeFile.replace(path, with: Array(text.utf8)) { throw .directory(path, reason) }
  }

  package func remove() throws(JanitorError) {
    if let reason = WholeFile.remove(path) { throw .directory(path, reason) }
  }

  private static func decoded(_ line: ArraySlice<UInt8>) -> [[UInt8]]? {
    var components: [[UInt8]] = []
    for part in String(decoding: line, as: UTF8.self).split(separator: "/", omittingEmptySubsequences: false) {
      guard let name = Base64.bytes(of: part), !name.isEmpty else { return nil }
      components.append(name.array)
    }
    return components
  }
}

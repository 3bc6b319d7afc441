/// Says which indexes of a devpi server are mirrors, and which files it needs at its start.
///
/// The table `kv` has, for the key `USER/.config`, the number of the change that wrote it last. The row of `changelog` with
/// that number has the user's settings, and among them the type of each index.
package struct DevpiDatabase {
  private enum Value {
    case text([UInt8])
    case list([Value])
    case dictionary([[UInt8]: Value])
    case other

    var text: [UInt8]? { if case .text(let text) = self { text } else { nil } }
    var items: [Value] { if case .list(let items) = self { items } else { [] } }
    var members: [[UInt8]: Value] { if case .dictionary(let members) = self { members } else { [:] } }

    subscript(name: String) -> Value? { members[Array(name.utf8)] }
  }

  private let file: SQLiteFile

  package init(_ file: SQLiteFile) { self.file = file }

  /// Empty if the database cannot be read.
  package func mirrors(of user: [UInt8]) -> [[UInt8]] {
    let key = user.appending(name: ".config".utf8)
    guard let serial = file.row(withKey: key, of: "kv")?.last?.integer,
      let change = file.row(serial, of: "changelog")?.last?.bytes,
      let settings = Self.value(of: change)?.items.first?.members[key]?.items.last,
      let indexes = settings["indexes"]?.members
    else { return [] }
    return indexes.filter { $0.value["type"]?.text == Array("mirror".utf8) }.map(\.key)
  }

  /// The files that the last change has written, below the server's folder. devpi refuses to start if one is missing.
  /// Nil if the database cannot be read.
  package var filesOfLastChange: Set<FolderPath>? {
    guard let change = file.lastRow(of: "changelog")?.last?.bytes, let renames = Self.value(of: change)?.items.last
    else {
      return nil
    }
    return Set(renames.items.compactMap(\.text).flatMap(Self.names))
  }

  /// A change has the temporary name of a file, which is `NAME-DIGEST-tmp` or `NAME-tmp`.
  private static func names(ofTemporary path: FolderPath) -> [FolderPath] {
    let dashes = path.indices.filter { path[$0] == UInt8(ascii: "-") }
    return [path] + dashes.suffix(2).map { FolderPath(path[..<$0]) }
  }

  /// devpi writes a value as the steps of a stack machine, each of which begins with a letter.
  private static func value(of bytes: [UInt8]) -> Value? {
    var cursor = ByteCursor(bytes[...])
    var stack: [Value] = []
    while let letter = cursor.take(1)?.first.map(Unicode.Scalar.init) {
      if letter == "Q" { return stack.last }
      guard let value = step(letter, &cursor, &stack) else { return nil }
      stack.append(value)
    }
    return nil
  }

  /// Takes the step's operands, and returns its result.
  private static func step(_ letter: Unicode.Scalar, _ cursor: inout ByteCursor, _ stack: inout [Value]) -> Value? {
    switch letter {
    case "C", "L", "R": return .other
    case "F", "G": return cursor.take(4).map { _ in .other }
    case "K": return cursor.take(4).map { _ in .list([]) }
    case "D": return cursor.take(8).map { _ in .other }
    case "J": return .dictionary([:])
    case "A", "H", "I", "M", "N", "S":
      guard let count = cursor.integer(bytes: 4) else { return nil }
      return cursor.take(count).map { .text(Array($0)) }
    case "@", "E", "O":
      guard let count = cursor.integer(bytes: 4), count <= stack.count else { return nil }
      defer { stack.removeLast(count) }
      return .list(stack.suffix(count))
    case "P":
      guard let value = stack.popLast(), let key = stack.popLast(), let container = stack.popLast() else { return nil }
      if case .list(let items) = container { return .list(items + [value]) }
      guard case .dictionary(var members) = container, let name = key.text else { return container }
      members[name] = value
      return .dictionary(members)
    default: return nil
    }
  }
}

/// Finds single rows in a database of SQLite, without its library and without its locks. Each answer is nil if the row is
/// missing or the file is damaged, which it may seem to be while another program writes it.
package struct SQLiteFile {
  /// Returns this many bytes from an offset on; nil if the file does not have them.
  package typealias Reader = (_ offset: Int, _ count: Int) -> [UInt8]?

  enum Value: Equatable {
    case integer(Int)
    /// A text or a blob.
    case bytes([UInt8])
    case other

    var integer: Int? { if case .integer(let number) = self { number } else { nil } }
    var bytes: [UInt8]? { if case .bytes(let bytes) = self { bytes } else { nil } }
  }

  private enum PageKind: Int {
    case innerOfIndex = 2
    case innerOfTable = 5
    case leafOfIndex = 10
    case leafOfTable = 13

    var isLeaf: Bool { self == .leafOfIndex || self == .leafOfTable }
  }

  private struct Page {
    let kind: PageKind
    /// Each begins at a cell, in the order of their keys.
    let cells: [ByteCursor]
    let lastChild: Int?
  }

  private static let signature = "SQLite format 3\0".utf8
  private static let headerBytes = 100
  private static let minUsableBytes = 480
  private static let maxPageBytes = 65_536
  private static let maxRowBytes = 16 << 20
  private static let maxDepth = 20
  private static let schemaPage = 1
  private static let maxSchemaRows = 32

  private let read: Reader
  private let pageBytes: Int
  private let usableBytes: Int

  /// Nil also for a database with a write-ahead log, because the file alone may be out of date.
  package init?(read: @escaping Reader) {
    guard let header = read(0, Self.headerBytes), header.starts(with: Self.signature) else { return nil }
    var fields = ByteCursor(header[Self.signature.count...])
    guard let size = fields.integer(bytes: 2), fields.take(2) == [1, 1], let reserved = fields.integer(bytes: 1) else {
      return nil
    }
    self.read = read
    pageBytes = size == 1 ? Self.maxPageBytes : size
    usableBytes = pageBytes - reserved
    guard usableBytes >= Self.minUsableBytes else { return nil }
  }

  /// The row of a table with this row ID.
  func row(_ id: Int, of table: String) -> [Value]? { firstPage(of: table).flatMap { row(id, below: $0) } }

  /// The row of a table with the highest row ID.
  func lastRow(of table: String) -> [Value]? {
    let lastPages = sequence(first: firstPage(of: table).flatMap(page)) { $0?.lastChild.map(page) }
    guard let leaf = lastPages.prefix(Self.maxDepth).compactMap(\.self).first(where: \.kind.isLeaf),
      var cell = leaf.cells.last, let size = cell.varint(), cell.varint() != nil
    else { return nil }
    return values(at: cell, size: size, in: leaf.kind)
  }

  /// The row of a table whose primary key is this text.
  func row(withKey key: [UInt8], of table: String) -> [Value]? {
    guard var number = firstPage(of: "sqlite_autoindex_\(table)_1") else { return nil }
    for _ in 0..<Self.maxDepth {
      guard let page = page(number) else { return nil }
      var next = page.lastChild
      for var cell in page.cells {
        let child = page.kind.isLeaf ? nil : cell.integer(bytes: 4)
        guard let size = cell.varint(), let values = values(at: cell, size: size, in: page.kind),
          let found = values.first?.bytes
        else { return nil }
        if found == key { return values.last?.integer.flatMap { row($0, of: table) } }
        guard key.lexicographicallyPrecedes(found) else { continue }
        next = child
        break
      }
      guard let next else { return nil }
      number = next
    }
    return nil
  }

  /// A row of the schema has a kind, a name, the name of a table, and the first page.
  private func firstPage(of name: String) -> Int? {
    let rows = (1...Self.maxSchemaRows).lazy.compactMap { row($0, below: Self.schemaPage) }
    return rows.first { $0.count > 3 && $0[1] == .bytes(Array(name.utf8)) }?[3].integer
  }

  private func row(_ id: Int, below first: Int) -> [Value]? {
    var number = first
    for _ in 0..<Self.maxDepth {
      guard let page = page(number) else { return nil }
      var next = page.lastChild
      for var cell in page.cells {
        let sizeOrChild = page.kind.isLeaf ? cell.varint() : cell.integer(bytes: 4)
        guard let sizeOrChild, let found = cell.varint() else { return nil }
        guard id <= found else { continue }
        if page.kind.isLeaf { return id == found ? values(at: cell, size: sizeOrChild, in: page.kind) : nil }
        next = sizeOrChild
        break
      }
      guard let next else { return nil }
      number = next
    }
    return nil
  }

  private func content(ofPage number: Int) -> [UInt8]? {
    guard (1...Int(UInt32.max)).contains(number) else { return nil }
    return read((number - 1) * pageBytes, usableBytes)
  }

  private func page(_ number: Int) -> Page? {
    guard let content = content(ofPage: number) else { return nil }
    var header = ByteCursor(content.dropFirst(number == Self.schemaPage ? Self.headerBytes : 0))
    guard let kind = header.integer(bytes: 1).flatMap(PageKind.init), header.take(2) != nil,
      let count = header.integer(bytes: 2), header.take(3) != nil
    else { return nil }
    let lastChild = kind.isLeaf ? nil : header.integer(bytes: 4)
    let cells = (0..<count).compactMap { _ in header.integer(bytes: 2) }.map { ByteCursor(content.dropFirst($0)) }
    return Page(kind: kind, cells: cells, lastChild: lastChild)
  }

  /// How much of a row lies in its cell. The numbers are those of SQLite's file format.
  private func bytesInCell(ofRow size: Int, in kind: PageKind) -> Int {
    let most = kind == .leafOfTable ? usableBytes - 35 : (usableBytes - 12) * 64 / 255 - 23
    let least = (usableBytes - 12) * 32 / 255 - 23
    guard size > most else { return size }
    let fillingPages = least + (size - least) % (usableBytes - 4)
    return fillingPages <= most ? fillingPages : least
  }

  /// The rest of a long row lies in a chain of pages, each of which begins with the number of the next.
  private func values(at cell: ByteCursor, size: Int, in kind: PageKind) -> [Value]? {
    var cursor = cell
    guard (0...Self.maxRowBytes).contains(size), var row = cursor.take(bytesInCell(ofRow: size, in: kind)) else {
      return nil
    }
    while row.count < size {
      guard let next = cursor.integer(bytes: 4).flatMap(content) else { return nil }
      row += next.dropFirst(4).prefix(size - row.count)
      cursor = ByteCursor(next[...])
    }
    return Self.values(in: row)
  }

  private static func values(in row: ArraySlice<UInt8>) -> [Value]? {
    var types = ByteCursor(row)
    guard let headerSize = types.varint(), (0...row.count).contains(headerSize) else { return nil }
    var body = ByteCursor(row.dropFirst(headerSize))
    var values: [Value] = []
    while row.count - types.rest.count < headerSize {
      guard let type = types.varint(), let value = value(ofType: type, from: &body) else { return nil }
      values.append(value)
    }
    return values
  }

  /// A negative number comes out wrong.
  private static func value(ofType type: Int, from body: inout ByteCursor) -> Value? {
    switch type {
    case 0: .other
    case 1...4: body.integer(bytes: type).map(Value.integer)
    case 5: body.integer(bytes: 6).map(Value.integer)
    case 6: body.integer(bytes: 8).map(Value.integer)
    case 7: body.take(8).map { _ in .other }
    case 8, 9: .integer(type - 8)
    case 12...: body.take((type - 12) / 2).map { .bytes(Array($0)) }
    default: nil
    }
  }
}

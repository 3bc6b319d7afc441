/// A table of text: the column names, then the rows. The last column is not padded.
package struct TextTable {
  package enum Alignment { case left, right }

  package struct Column {
    var name: String
    var alignment = Alignment.left

    package static func left(_ name: String) -> Column { Column(name: name) }
    package static func right(_ name: String) -> Column { Column(name: name, alignment: .right) }
  }

  package let columns: [Column]
  private var rows: [[String]] = []

  package init(_ columns: [Column]) { self.columns = columns }

  package mutating func add(_ row: [String]) {
    precondition(row.count == columns.count, "a row has a cell for each column")
    rows.append(row)
  }

  /// - Parameter hasHead: whether to include the column names.
  package func lines(hasHead: Bool = true) -> [String] {
    let all = hasHead ? [columns.map(\.name)] + rows : rows
    let widths = columns.indices.map { column in
      max(columns[column].name.count, rows.lazy.map { $0[column].count }.max() ?? 0)
    }
    return all.map { row in
      var line = ""
      for (column, cell) in row.enumerated() {
        if column > 0 { line += "  " }
        let padding = String(repeating: " ", count: widths[column] - cell.count)
        switch columns[column].alignment {
        case .right: line += padding + cell
        case .left: line += column == row.count - 1 ? cell : cell + padding
        }
      }
      return line
    }
  }
}

import ToolProfiles

/// Finds the files that belong together by their names alone: see `Profile.looseUnit`.
struct LooseUnits: Sendable {
  private let units: [Unit]
  /// A walk asks about millions of names, and nearly all fail this test.
  private let nameLengths: Range<Int>

  init(_ units: [Unit]) {
    self.units = units
    let lengths: [ClosedRange<Int>] = units.flatMap(\.parts).map(\.lengths)
    let shortest: Int = lengths.map(\.lowerBound).min() ?? 0
    let longest: Int = lengths.map(\.upperBound).max() ?? 0
    nameLengths = shortest..<(longest + 1)
  }

  /// Nil unless the file has the name of a part.
  func membership(ofFile path: FolderPath) -> Membership? {
    guard nameLengths.contains(path.count - path.nameStart) else { return nil }
    let name: ArraySlice<UInt8> = path.lastName
    for unit in units {
      guard let rank = unit.parts.firstIndex(where: { $0.matches(name) }) else { continue }
      let captures: PathPattern.Captures = unit.parts[rank].captures(in: name) ?? [:]
      let parts: [FolderPath] = unit.parts.map { path.parentPath.appending(name: $0.filled(with: captures).path) }
      return Membership(looseParts: parts, of: unit, rank: rank)
    }
    return nil
  }
}

extension PlaceSetting {
  /// Nil unless this line of a settings file has the key.
  package func value(in line: Substring) -> String? {
    func isFiller(_ character: Character) -> Bool { character.isWhitespace || "\"'=:[".contains(character) }
    let start = line.drop { isFiller($0) || $0 == "{" }
    guard start.lowercased().hasPrefix(key.lowercased()) else { return nil }
    let rest = start.dropFirst(key.count)
    guard key.hasSuffix(">") || rest.first.map(isFiller) == true else { return nil }
    var value = rest.drop(while: isFiller).prefix { !"\"'<]".contains($0) }
    if let comment = value.firstRange(of: " #") { value = value[..<comment.lowerBound] }
    while value.last?.isWhitespace == true { value.removeLast() }
    return value.isEmpty ? nil : String(value.replacing("${user.home}", with: "~"))
  }
}

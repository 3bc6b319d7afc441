import Primitives

/// What a cache loses if another policy replaces this one. `rules` and `size` are replaced as a whole, so a part that the user
/// has not thought of may vanish.
extension CachePolicy {
  /// The prefixes whose keys a rule pins now, and no rule of `next` pins. A new rule may also hide a part of a pin rule.
  package func pinsLost(to next: CachePolicy) -> [Bytes] {
    Set((rules + next.rules).map(\.prefix)).sorted().filter { prefix in
      rule(for: prefix)?.isPinned == true && next.rule(for: prefix)?.isPinned != true
    }
  }

  /// The parts of `size` that `next` lacks, such as `free=10%`.
  package func sizePartsLost(to next: CachePolicy) -> [String] {
    let remaining = Set(next.chosenSizeParts.map(\.name))
    return chosenSizeParts.filter { !remaining.contains($0.name) }.map { "\($0.name)=\($0.value)" }
  }

  /// The parts that are not at their defaults.
  private var chosenSizeParts: [(name: String, value: String)] {
    var defaults: Set<String> = []
    if let size {
      let usual = SizeMarks(highBytes: size.highBytes)
      if size.lowBytes == usual.lowBytes { defaults.insert("low") }
      // If `high` follows from `hard`, it is rounded.
      if (size.hardBytes &- usual.hardBytes).magnitude <= 1 { defaults.insert("hard") }
    }
    let minAge = size?.minAgeMilliseconds ?? (freeSpace ?? freeInodes)?.minAgeMilliseconds
    if minAge == 0 { defaults.insert("min-age") }
    return sizeParts.map { (name: "\($0.name)", value: $0.value) }.filter { !defaults.contains($0.name) }
  }
}

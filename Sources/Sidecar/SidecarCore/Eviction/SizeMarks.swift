import Primitives
import SpaceRule

/// A cache's size limits. Above `high`, the least recently used entries are evicted until at most `low` is
/// left. Entries used within `minAge` are evicted only above `hard`, until at most `hard` is left.
///
/// Written as `high=80GiB;low=70GiB;hard=90GiB;min-age=6h`. By default, `low` is an eighth less than `high`, `hard` is
/// an eighth more, and there is no minimum age. A size alone is `high`. Without `high`, it follows from `hard`.
package struct SizeMarks: Hashable, Sendable {
  package var highBytes: Int64
  package var lowBytes: Int64
  package var hardBytes: Int64
  package var minAgeMilliseconds: Int64

  /// With the defaults of the other marks.
  package init(highBytes high: Int64) {
    highBytes = high
    lowBytes = max(1, high - high / 8)
    hardBytes = high.addingReportingOverflow(high / 8).partialValue
    minAgeMilliseconds = 0
  }

  fileprivate init?(_ parts: SizeParts, cache: String) throws(CachePolicyError) {
    guard let high = parts.bytes["high"] ?? parts.bytes["hard"].map({ $0 - $0 / 9 }) else {
      if parts.free != nil || parts.freeInodes != nil, parts.bytes.isEmpty { return nil }
      throw CachePolicyError(
        cache: cache, field: "size.high",
        detail:
          "missing: it is the size above which entries are evicted; free=15% keeps that much of the disk free instead")
    }
    self.init(highBytes: high)
    lowBytes = parts.bytes["low"] ?? lowBytes
    hardBytes = parts.bytes["hard"] ?? hardBytes
    minAgeMilliseconds = parts.minAgeMilliseconds
    guard lowBytes <= highBytes else {
      throw CachePolicyError(cache: cache, field: "size.low", detail: "must be at most high")
    }
    guard hardBytes >= highBytes else {
      throw CachePolicyError(cache: cache, field: "size.hard", detail: "must be at least high")
    }
  }
}

extension SizeMarks {
  package var limit: SizeLimit {
    SizeLimit(highBytes: highBytes, lowBytes: lowBytes, hardBytes: hardBytes, minAgeMilliseconds: minAgeMilliseconds)
  }

  /// Marks with which the evictions go on below `high`, until `low` is reached.
  package var whileShrinking: SizeMarks {
    var marks = self
    marks.highBytes = lowBytes
    return marks
  }

  /// Marks with which nothing is evicted below `hard`.
  package var onlyHard: SizeMarks {
    var marks = self
    (marks.highBytes, marks.lowBytes) = (hardBytes, hardBytes)
    return marks
  }
}

/// The parts of the setting `size`.
private struct SizeParts {
  var bytes: [String: Int64] = [:]
  var free: FreeSpaceFloor?
  var freeInodes: FreeSpaceFloor?
  var minAgeMilliseconds: Int64 = 0

  init(_ text: String, cache: String) throws(CachePolicyError) {
    for part in text.split(separator: ";", omittingEmptySubsequences: false) {
      var sides = part.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
      if sides.count == 1, part.first?.isNumber == true { sides.insert("high", at: 0) }
      switch sides[0] {
      case "min-age" where sides.count == 2:
        minAgeMilliseconds = try CachePolicy.duration(sides[1], field: "size.min-age", cache: cache)
      case "high" where sides.count == 2, "low" where sides.count == 2, "hard" where sides.count == 2:
        guard let value = ByteSizeText.bytes(sides[1]), value > 0 else {
          throw CachePolicyError(
            cache: cache, field: "size.\(sides[0])",
            detail: "\"\(sides[1])\" is not a valid size (examples: 512MiB, 100GB, 1.5TB, or a number of bytes)")
        }
        bytes[sides[0]] = value
      case "free" where sides.count == 2:
        guard let floor = FreeSpaceFloor(text: sides[1]) else {
          throw CachePolicyError(
            cache: cache, field: "size.free",
            detail: "\"\(sides[1])\" is not an amount of disk space; write 15% or 50GiB; "
              + "a percentage must be a whole number from 1 to 99")
        }
        free = floor
      case "free-inodes" where sides.count == 2:
        guard sides[1].hasSuffix("%"), let floor = FreeSpaceFloor(text: sides[1]) else {
          throw CachePolicyError(
            cache: cache, field: "size.free-inodes",
            detail: "\"\(sides[1])\" is not a percentage of the inodes; write a whole number from 1 to 99, as in 5%")
        }
        freeInodes = floor
      default:
        throw CachePolicyError(
          cache: cache, field: "size",
          detail: "\"\(part)\" is unknown; known are high, low, hard and min-age, and free and free-inodes")
      }
    }
    free?.minAgeMilliseconds = minAgeMilliseconds
    freeInodes?.minAgeMilliseconds = minAgeMilliseconds
  }
}

extension CachePolicy {
  /// All are nil without a text.
  static func parseSize(
    _ text: String?, cache: String
  ) throws(CachePolicyError) -> (marks: SizeMarks?, floor: FreeSpaceFloor?, inodes: FreeSpaceFloor?) {
    guard let text, !text.isEmpty else { return (nil, nil, nil) }
    let parts = try SizeParts(text, cache: cache)
    return (try SizeMarks(parts, cache: cache), parts.free, parts.freeInodes)
  }

  /// The setting `size` as pairs from which it can be made again.
  var sizeParts: [(name: StaticString, value: String)] {
    var parts: [(name: StaticString, value: String)] = []
    if let size {
      parts.append(("high", ByteSizeText.text(bytes: size.highBytes)))
      parts.append(("low", ByteSizeText.text(bytes: size.lowBytes)))
      parts.append(("hard", ByteSizeText.text(bytes: size.hardBytes)))
    }
    if let freeSpace { parts.append(("free", freeSpace.text)) }
    if let freeInodes { parts.append(("free-inodes", freeInodes.text)) }
    if let minAge = size?.minAgeMilliseconds ?? (freeSpace ?? freeInodes)?.minAgeMilliseconds {
      parts.append(("min-age", DurationText.text(milliseconds: minAge)))
    }
    return parts
  }
}

extension CachePolicy {
  /// Whether a janitor can decide alone what goes for space. The sidecars of a divided cache see the same disk, and each
  /// frees its part.
  package var leavesSpaceToRoots: Bool { share == nil }

  package var hasLimitOnSpace: Bool { size != nil || freeSpace != nil || freeInodes != nil }

  package func differsOnlyInSize(from other: CachePolicy) -> Bool {
    given.filter { $0.key != "size" } == other.given.filter { $0.key != "size" }
  }
}

import Primitives

/// The references of one entry, spread over several records if there are many. An entry's record is written again with
/// each change of its state, so it must stay small. The rest is in carriers: entries without a blob, which the entry
/// refers to in their place.
package struct CarriedReferences: Hashable, Sendable {
  package struct Carrier: Hashable, Sendable {
    package var key: Bytes
    package var refs: [Bytes]
  }

  /// References of the entry itself.
  package private(set) var refs: [Bytes] = []
  package private(set) var carriers: [Carrier] = []

  /// The most that the references in one record may have.
  package static let maxBytes = Limits.maxEntryAttributeBytes / 2

  private static let mark = ".refs-"

  /// Whether this is the key of a carrier, which has no blob.
  package static func isCarrier(_ key: Bytes) -> Bool {
    let digits = key.array.reversed().prefix { $0 >= UInt8(ascii: "0") && $0 <= UInt8(ascii: "9") }.count
    return digits > 0 && key.array.dropLast(digits).suffix(mark.utf8.count).elementsEqual(mark.utf8)
  }

  /// An entry without references refers to itself, which shows that they are known.
  package init(_ all: [Bytes], of key: Bytes) {
    var parts: [[Bytes]] = [[]]
    var bytes = 0
    for ref in Set(all).sorted() {
      bytes += ref.count + 3
      if bytes > Self.maxBytes {
        parts.append([])
        bytes = ref.count + 3
      }
      parts[parts.count - 1].append(ref)
    }
    if parts.count == 1 {
      refs = parts[0].isEmpty ? [key] : parts[0]
      return
    }
    carriers = parts.enumerated().map { place, refs in Carrier(key: key + Bytes("\(Self.mark)\(place + 1)"), refs: refs)
    }
    refs = carriers.map(\.key)
  }
}

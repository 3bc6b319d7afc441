import FoundationEssentials

/// The blobs of a listing that were written last, in bounded memory.
struct NewestBlobs {
  private static let count = 1_000

  private var candidates: [StoredBlob] = []
  private var oldest = Date.distantPast

  var blobs: [StoredBlob] { Array(candidates.sorted { $0.written > $1.written }.prefix(Self.count)) }

  mutating func consider(_ blob: StoredBlob) {
    guard blob.written > oldest else { return }
    candidates.append(blob)
    guard candidates.count == 2 * Self.count else { return }
    candidates = blobs
    oldest = candidates[Self.count - 1].written
  }
}

import CommandSupport
import DeliveryCore
import Glibc
import HostSupport
import Janitors
import LeaseholdCallbackCore
import Primitives

/// The list of `import -`. It is read whole, so a damaged list registers nothing, and the preview can come first.
struct BlobListFeed: ImportFeed {
  private static let partBytes: Int = 1 << 16

  let skipped: SkippedFiles = SkippedFiles()
  let matchedPatterns: Set<String> = []
  private var rest: ArraySlice<BlobListReader.Blob>

  /// Reads standard input, which has the form of `GET /blobs`.
  init(cache: String) throws {
    let start: BlobListReader.Start = BlobListReader.Start(wallMilliseconds: wallMilliseconds(), hasEntries: false)
    var reader: BlobListReader = BlobListReader(cache: cache, needsCache: false, start, source: "the list")
    var blobs: [BlobListReader.Blob] = []
    do {
      while let part = try Self.readPart() { try reader.take(part, into: &blobs) }
      try reader.finish()
      if let problem = reader.unusableElements { throw problem }
    } catch let problem as CallbackReport.Problem {
      throw CommandFailure("nothing was imported, because \(problem.reason); \(problem.remedy)")
    }
    for remark in reader.remarks { Console.warn("\(remark.reason): \(remark.remedy)") }
    if case let count = blobs.count(where: { $0.writtenMilliseconds == nil }), count > 0 {
      Console.warn(#"\#(Figures.count(count, "blob")) without a usable "written" will count as used now"#)
    }
    rest = blobs[...]
  }

  mutating func next(maxFiles: Int, now: Int64) -> ImportBatch? {
    guard !rest.isEmpty else { return nil }
    var batch: ImportBatch = ImportBatch()
    for blob in rest.prefix(maxFiles) {
      let idle: Int64 = max(0, now - (blob.writtenMilliseconds ?? now))
      batch.add(blob.key, sizeBytes: Int64(blob.sizeBytes), idleMilliseconds: idle)
    }
    rest = rest.dropFirst(maxFiles)
    return batch
  }

  /// Nil at the end.
  private static func readPart() throws(CommandFailure) -> [UInt8]? {
    var part: [UInt8] = [UInt8](repeating: 0, count: partBytes)
    let count: Int = read(STDIN_FILENO, &part, partBytes)
    guard count >= 0 else { throw CommandFailure("standard input cannot be read: \(describe(errno))") }
    return count == 0 ? nil : Array(part[..<count])
  }
}

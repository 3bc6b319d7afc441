import DeliveryCore
import LeaseholdClientCore
import Primitives
import TextFormats

/// Reads one answer to `GET /blobs` as it arrives. An element that cannot be used costs only its own blob.
package struct BlobListReader: Sendable {
  package struct Blob: Hashable, Sendable {
    package let key: Bytes
    package let sizeBytes: Int
    package let writtenMilliseconds: Int64?
  }

  private struct Flaw: Error {
    let text: String
  }

  private static let maxElements = 20_000_000
  private static let maxFlawsInARow = 10_000
  /// Later times count as this one, which is far in the future.
  private static let maxWrittenSeconds = 1e12
  private static let form =
    #"answer with a JSON array of objects such as {"key":"ab/cd","size":4096}, or with one on each line"#

  private let cache: String
  private let needsCache: Bool
  private var elements = JSONElements()
  private var count = 0
  private var flaws: (count: Int, first: String)?
  private var flawsInARow = 0

  /// With `needsCache`, each element has to name its cache.
  package init(cache: String, needsCache: Bool) {
    self.cache = cache
    self.needsCache = needsCache
  }

  /// The blobs before an error are valid.
  package mutating func take(_ bytes: [UInt8], into blobs: inout [Blob]) throws(CallbackReport.Problem) {
    var found: [[UInt8]] = []
    var failure: JSONElements.Failure?
    do { try elements.take(bytes, into: &found) } catch { failure = error }
    for element in found {
      count += 1
      do {
        if let blob = try blob(in: element) { blobs.append(blob) }
        flawsInARow = 0
      } catch {
        flaws = ((flaws?.count ?? 0) + 1, flaws?.first ?? "element \(count) \(error.text)")
        flawsInARow += 1
      }
    }
    if let failure { throw problem(failure) }
    if flawsInARow >= Self.maxFlawsInARow { try checkFlaws() }
    guard count <= Self.maxElements else {
      throw .init(
        "GET /blobs has more than \(Figures.count(Self.maxElements, "element"))",
        remedy: "end the list; the blobs beyond that number get leases only from their reports")
    }
  }

  package func finish() throws(CallbackReport.Problem) {
    do { try elements.finish() } catch { throw problem(error) }
    try checkFlaws()
  }

  private func checkFlaws() throws(CallbackReport.Problem) {
    guard let flaws else { return }
    throw .init(
      "GET /blobs has \(Figures.count(flaws.count, "element")) that cannot be used: \(flaws.first)",
      remedy: needsCache ? #"several caches have this socket, so write {"cache":"\#(cache)","key":"ab/cd"}"# : Self.form
    )
  }

  private func problem(_ failure: JSONElements.Failure) -> CallbackReport.Problem {
    let text =
      switch failure {
      case .notAList: "is neither a JSON object nor a string"
      case .tooLong: "has more than \(Figures.count(JSONElements.maxElementBytes, "byte"))"
      case .cutOff: "is cut off"
      }
    return .init("GET /blobs cannot be read: element \(count + 1) \(text)", remedy: Self.form)
  }

  /// Nil for a blob of another cache.
  private func blob(in element: [UInt8]) throws(Flaw) -> Blob? {
    var fields: JSONValue
    do { fields = try JSONValue(parsing: element).withoutNulls } catch { throw Flaw(text: "is not valid: \(error)") }
    if case .text = fields { fields = .object([JSONMember("key", fields)]) }
    guard let key = fields.text("key").map({ Bytes($0) }) else { throw Flaw(text: #"has no text "key""#) }
    guard CacheState.isValid(key) else {
      throw Flaw(text: "has a key that is empty or longer than \(Limits.maxCacheKeyBytes) bytes")
    }
    guard let owner = fields.text("cache") ?? (needsCache ? nil : cache) else { throw Flaw(text: #"has no "cache""#) }
    guard owner == cache else { return nil }
    guard case .integer(let size) = fields["size"] ?? .integer(0), (0...Limits.maxEntrySizeBytes).contains(size) else {
      throw Flaw(text: #"has a "size" that is not a number of bytes"#)
    }
    return Blob(key: key, sizeBytes: Int(size), writtenMilliseconds: try milliseconds(fields["written"]))
  }

  private func milliseconds(_ written: JSONValue?) throws(Flaw) -> Int64? {
    let seconds: Double?
    switch written {
    case nil: return nil
    case .integer(let whole): seconds = Double(whole)
    case .number(let number): seconds = number
    case .text(let text): seconds = TimestampText.milliseconds(inAnyZone: text).map { Double($0) / 1_000 }
    default: seconds = nil
    }
    guard let seconds else { throw Flaw(text: #"has a "written" that is neither seconds since 1970 nor RFC 3339"#) }
    return Int64(min(max(0, seconds), Self.maxWrittenSeconds) * 1_000)
  }
}

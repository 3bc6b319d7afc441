import DeliveryCore
import LeaseholdClientCore
import Primitives
import TextFormats

/// Reads one answer to `GET /blobs` as it arrives. An element without a usable key costs only its own blob, and an optional field
/// that cannot be read costs only that field.
package struct BlobListReader: Sendable {
  package struct Blob: Hashable, Sendable {
    package let key: Bytes
    package let sizeBytes: Int
    package let writtenMilliseconds: Int64?
  }

  /// What the sidecar knows just before it asks for the list.
  package struct Start: Hashable, Sendable {
    let wallMilliseconds: Int64
    let hasEntries: Bool

    package init(wallMilliseconds: Int64, hasEntries: Bool) {
      self.wallMilliseconds = wallMilliseconds
      self.hasEntries = hasEntries
    }
  }

  private struct Flaw: Error {
    let text: String
  }

  /// Something that is passed over in the elements of a list.
  private enum Omission: Hashable {
    case null
    case otherCase(field: String)
    case size
    case unreadableTime
    case impossibleTime
  }

  private static let maxElements = 20_000_000
  private static let maxFlawsInARow = 10_000
  /// A blob may be uploaded during the list, and the store may have a clock of its own.
  private static let futureMilliseconds: Int64 = 3_600_000
  private static let fields = ["key", "size", "written", "cache"]
  private static let form =
    #"write a JSON array of objects such as {"key":"ab/cd","size":4096}, or one object on each line"#

  /// What the messages call the list.
  private let source: String
  private let cache: String
  private let needsCache: Bool
  private let start: Start
  private var elements = JSONElements()
  private var count = 0
  private var ownCount = 0
  /// The sum of the sizes of this cache's blobs.
  private(set) var sumBytes: Int64 = 0
  private var otherCache: String?
  private var flaws: (count: Int, first: String)?
  private var flawsInARow = 0
  /// In the order of their first elements.
  private var omissions: [(kind: Omission, count: Int, example: String)] = []

  /// With `needsCache`, each element has to name its cache.
  package init(cache: String, needsCache: Bool, _ start: Start, source: String = "GET /blobs") {
    self.source = source
    self.cache = cache
    self.needsCache = needsCache
    self.start = start
  }

  /// The blobs before an error are valid.
  package mutating func take(_ bytes: [UInt8], into blobs: inout [Blob]) throws(CallbackReport.Problem) {
    var found: [[UInt8]] = []
    var failure: JSONElements.Failure?
    do { try elements.take(bytes, into: &found) } catch { failure = error }
    take(elements: found, into: &blobs)
    if let failure { throw problem(failure) }
    if flawsInARow >= Self.maxFlawsInARow, let unusableElements { throw unusableElements }
    guard count <= Self.maxElements else {
      throw .init(
        "\(source) has more than \(Figures.count(Self.maxElements, "element"))",
        remedy: "end the list; the blobs beyond that number get leases only from their reports")
    }
  }

  /// Throws if the list is cut off.
  package mutating func finish() throws(CallbackReport.Problem) {
    var found: [[UInt8]] = []
    do { try elements.finish(into: &found) } catch { throw problem(error) }
    // Only a number or a word ends with the list, and neither is a blob.
    var blobs: [Blob] = []
    take(elements: found, into: &blobs)
  }

  // MARK: What was passed over

  package var unusableElements: CallbackReport.Problem? {
    flaws.map { flaws in
      .init(
        "\(source) has \(Figures.count(flaws.count, "element")) that cannot be used: \(flaws.first)",
        remedy: needsCache
          ? #"several caches have this socket, so write {"cache":"\#(cache)","key":"ab/cd"}"# : Self.form)
    }
  }

  /// For a whole list, apart from `unusableElements`.
  package var remarks: [CallbackReport.Problem] {
    // Go writes `null` for an empty list.
    let named = omissions.filter { $0.kind != .null || count > 1 }.map(remark)
    guard ownCount == 0, flaws == nil else { return named }
    if let otherCache, !needsCache || start.hasEntries {
      let reason = "\(source) has no blob of \(cache), only of other caches such as \(otherCache.quotedStart)"
      return named + [.init(reason, remedy: #"write "cache":"\#(cache)" for this cache's blobs"#)]
    }
    guard start.hasEntries else { return named }
    let remedy = "check that the server has this route, and still has its blobs"
    return named + [.init("\(source) is empty, although the cache had entries", remedy: remedy)]
  }

  private func remark(_ omission: (kind: Omission, count: Int, example: String)) -> CallbackReport.Problem {
    func problem(_ text: String, _ remedy: String) -> CallbackReport.Problem {
      .init("\(source) has \(text) in \(Figures.count(omission.count, "element"))", remedy: remedy)
    }
    let times = "write seconds since 1970, or RFC 3339 with a zone; until then a limit takes these blobs for new ones"
    let example = omission.example
    switch omission.kind {
    case .null: return problem("null", "leave these elements out")
    case .otherCase(let field):
      return problem("the unknown field \(example)", #"write "\#(field)"; until then it is passed over"#)
    case .size:
      return problem(
        #"a "size" that is not a number of bytes, such as \#(example),"#,
        "write a whole number; until then a size limit does not count these blobs")
    case .unreadableTime: return problem(#"a "written" that cannot be read, such as \#(example),"#, times)
    case .impossibleTime:
      return problem(#"a "written" in the future, or not after the start of 1970, such as \#(example),"#, times)
    }
  }

  private mutating func omit(_ kind: Omission, _ value: JSONValue) {
    if let place = omissions.firstIndex(where: { $0.kind == kind }) {
      omissions[place].count += 1
    } else if case .text(let text) = value {
      omissions.append((kind, 1, text.quotedStart))
    } else {
      omissions.append((kind, 1, value.jsonText.start))
    }
  }

  private func problem(_ failure: JSONElements.Failure) -> CallbackReport.Problem {
    let text: String
    switch failure {
    case .markup:
      return .init(
        "\(source) is answered with HTML",
        remedy: "add the routes /blobs and /evict; if another route answers for them, no blob is deleted")
    case .notUTF8: return .init("\(source) is not in UTF-8", remedy: "save or send it as UTF-8")
    case .notAList: text = "is neither a JSON object nor a string"
    case .tooLong: text = "has more than \(Figures.count(JSONElements.maxElementBytes, "byte"))"
    case .cutOff: text = "is cut off"
    }
    return .init("\(source) cannot be read: element \(count + 1) \(text)", remedy: Self.form)
  }

  // MARK: Elements

  private mutating func take(elements found: [[UInt8]], into blobs: inout [Blob]) {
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
  }

  /// Nil for `null`, and for a blob of another cache.
  private mutating func blob(in element: [UInt8]) throws(Flaw) -> Blob? {
    var fields: JSONValue
    do { fields = try JSONValue(parsing: element).withoutNulls } catch { throw Flaw(text: "is not valid: \(error)") }
    switch fields {
    case .null:
      omit(.null, fields)
      return nil
    case .text: fields = .object([JSONMember("key", fields)])
    case .object(let members): noteOtherCases(among: members)
    default: break
    }
    guard let key = fields.text("key").map({ Bytes($0) }) else { throw Flaw(text: #"has no text "key""#) }
    guard CacheState.isValid(key) else {
      throw Flaw(text: "has a key that is empty or longer than \(Limits.maxCacheKeyBytes) bytes")
    }
    // Go writes an empty text for a field that is not set.
    let named = fields.text("cache").flatMap { $0.isEmpty ? nil : $0 }
    guard let owner = named ?? (needsCache ? nil : cache) else { throw Flaw(text: #"has no "cache""#) }
    guard owner == cache else {
      otherCache = otherCache ?? owner
      return nil
    }
    ownCount += 1
    let size = fields["size"].flatMap { bytes($0) } ?? 0
    sumBytes += min(Int64(size), .max - sumBytes)
    return Blob(key: key, sizeBytes: size, writtenMilliseconds: fields["written"].flatMap { milliseconds($0) })
  }

  private mutating func noteOtherCases(among members: [JSONMember]) {
    for member in members where !Self.fields.contains(member.name) {
      let field = member.name.lowercased()
      if Self.fields.contains(field) { omit(.otherCase(field: field), .text(member.name)) }
    }
  }

  private mutating func bytes(_ size: JSONValue) -> Int? {
    let bytes: Int64? =
      switch size {
      case .integer(let whole): whole
      case .number(let number): Int64(exactly: number)
      case .text(let text): Int64(text)
      default: nil
      }
    if let bytes, (0...Limits.maxEntrySizeBytes).contains(bytes) { return Int(bytes) }
    omit(.size, size)
    return nil
  }

  private mutating func milliseconds(_ written: JSONValue) -> Int64? {
    let time: Double? =
      switch written {
      case .integer(let seconds): Double(seconds) * 1_000
      case .number(let seconds): seconds * 1_000
      case .text(let text):
        Double(text).map { $0 * 1_000 } ?? TimestampText.milliseconds(inAnyZone: text).map { Double($0) }
      default: nil
      }
    if let time, time > 0, time <= Double(start.wallMilliseconds + Self.futureMilliseconds) { return Int64(time) }
    omit(time == nil ? .unreadableTime : .impossibleTime, written)
    return nil
  }
}

import Primitives
import TextFormats

/// One line of a server access log of Amazon S3, or of Ceph's bucket logging.
///
///     OWNER BUCKET [TIME] ADDRESS REQUESTER ID OPERATION KEY "REQUEST" STATUS ERROR SENT SIZE …
package struct AccessRecord: Hashable, Sendable {
  package enum Meaning: Hashable, Sendable {
    case read, write
    /// Not a use of an object. Deletions are ignored, too: the object may have been written again since.
    case nothing
    /// An operation on an object that is not known here. It counts as a read.
    case unknown(operation: String)
  }

  package var bucket: Bytes
  /// The end of the second in which the request arrived.
  package var atMilliseconds: Int64
  package var meaning = Meaning.nothing
  package var key = Bytes()
  /// The key if a `+` in the record stands for a space; nil if none can.
  package var keyWithSpaces: Bytes?
  /// 0 if the record does not tell.
  package var sizeBytes: Int64 = 0

  /// Marks a janitor's own requests. S3 ignores parameters that begin with `x-`, and logs them.
  package static let ownParameter = "x-leasehold-janitor"

  private typealias Text = ArraySlice<UInt8>
  /// The digits of the largest size. A longer field is not a number, and is not copied.
  private static let maxNumberBytes = 20
  private static let space = UInt8(ascii: " ")
  private static let plus = UInt8(ascii: "+")
  private static let quote = UInt8(ascii: "\"")

  /// Nil if the line is not such a record.
  package init?(_ line: ArraySlice<UInt8>) {
    let fields = line.split(separator: Self.space, maxSplits: 8, omittingEmptySubsequences: false)
    guard fields.count == 9, let time = Self.time(fields[2], zone: fields[3]),
      let (name, request, rest) = Self.keyAndRequest(fields[8])
    else { return nil }
    let outcome = rest.split(separator: Self.space, maxSplits: 4).map {
      $0.count > Self.maxNumberBytes ? "" : String(decoding: $0, as: UTF8.self)
    }
    guard outcome.count >= 4, let status = outcome[0] == "-" ? 0 : Int(outcome[0]) else { return nil }
    // Ceph puts a tenant before the name.
    (bucket, atMilliseconds) = (Bytes(fields[1].split(separator: UInt8(ascii: ":")).last ?? []), time + 1_000)
    let isOwn =
      request.firstRange(of: Self.ownParameter.utf8) != nil || rest.firstRange(of: OwnRequests.userAgent.utf8) != nil
    guard (200..<300).contains(status) || status == 304, !name.isEmpty, name != [UInt8(ascii: "-")], !isOwn else {
      return
    }
    meaning = Self.meaning(of: String(decoding: fields[7], as: UTF8.self))
    key = Self.key(name, request: request)
    if key.array.contains(Self.plus) { keyWithSpaces = Self.keyWithSpaces(name, request: request, besides: key) }
    // Ceph has one operation for an object and for a part of it.
    if meaning == .write, fields[7].reversed().starts(with: "_obj".utf8.reversed()),
      request.firstRange(of: "partNumber=".utf8) != nil
    {
      meaning = .nothing
    }
    sizeBytes = min(max(0, Int64(outcome[3]) ?? 0), Limits.maxEntrySizeBytes)
  }

  /// `[06/Feb/2019:00:00:38` and `+0000]`
  private static func time(_ field: Text, zone: Text) -> Int64? {
    guard field.count == 21, field.first == UInt8(ascii: "["), zone.count == 6, zone.last == UInt8(ascii: "]") else {
      return nil
    }
    let text = Array(field) + zone
    func part(_ range: Range<Int>) -> String { String(decoding: text[range], as: UTF8.self) }
    guard let month = TimestampText.month(part(4..<7)) else { return nil }
    return TimestampText.milliseconds(
      "\(part(8..<12))-\(month)-\(part(1..<3))T\(part(13..<21))\(part(21..<24)):\(part(24..<26))")
  }

  /// Ceph's keys may have spaces. A request may have quotes, and the source of a copy has no request.
  private static func keyAndRequest(_ text: Text) -> (key: Text, request: Text, rest: Text)? {
    let word = text.prefix { $0 != space }
    if text[word.endIndex...].starts(with: " - ".utf8) { return (word, [], text[(word.endIndex + 3)...]) }
    guard let start = text.firstRange(of: [space, quote]) else { return nil }
    let request = text[start.upperBound...]
    let version = request.starts(with: "-\"".utf8) ? nil : request.firstRange(of: " HTTP/".utf8)
    guard let end = request[(version?.upperBound ?? request.startIndex)...].firstRange(of: [quote, space]) else {
      return nil
    }
    return (text[..<start.lowerBound], request[..<(version ?? end).lowerBound], request[end.upperBound...])
  }

  /// Amazon encodes the key twice, other stores once or not at all. The request has it encoded once.
  private static func key(_ field: Text, request: Text) -> Bytes {
    guard field.contains(UInt8(ascii: "%")), let once = PercentEncoding.decoded(field) else { return Bytes(field) }
    let candidates = [PercentEncoding.decoded(once[...]) ?? once, once, Array(field)]
    let path = PercentEncoding.decoded(request.prefix { $0 != UInt8(ascii: "?") }) ?? []
    return Bytes(candidates.first { path.reversed().starts(with: $0.reversed()) } ?? candidates[0])
  }

  /// Amazon reads a `+` in a URL as a space, and logs it as it came or encoded once more. Other stores mean the sign.
  private static func keyWithSpaces(_ field: Text, request: Text, besides key: Bytes) -> Bytes? {
    let isEncoded = !field.contains(plus)
    if isEncoded, request.contains(UInt8(ascii: "%")), !request.contains(plus) { return nil }
    let text = (isEncoded ? PercentEncoding.decoded(field) ?? [] : Array(field)).map { $0 == plus ? space : $0 }
    let other = Self.key(text[...], request: request.map { $0 == plus ? space : $0 }[...])
    return other == key || other.isEmpty ? nil : other
  }

  private static let reads: Set<Substring> = [
    "OBJECT_GET", "PART_GET", "SELECT", "OBJECT_ATTRIBUTES", "get_obj", "get_obj_attrs", "select_obj_content",
  ]
  private static let writes: Set<Substring> = ["put_obj", "post_obj", "copy_obj", "complete_multipart"]
  /// Parts of uploads, tags, rights and locks, which tools read and write without using the object.
  private static let others: Set<Substring> = [
    "PART", "UPLOAD", "UPLOADS", "ACL", "OBJECT_ACL", "OBJECT_TAGGING", "TAGGING", "RETENTION", "LEGAL_HOLD",
    "OBJECT_LOCK_RETENTION", "OBJECT_LOCK_LEGALHOLD", "RESTORE", "TORRENT", "OBJECT_TORRENT", "MULTI_OBJECT_DELETE",
    "init_multipart", "list_multipart", "get_acls", "put_acls", "get_obj_tags", "put_obj_tags", "get_obj_retention",
    "put_obj_retention", "get_obj_legal_hold", "put_obj_legal_hold", "restore_obj", "multi_object_delete",
  ]

  /// `REST.GET.OBJECT`. The store's own work, such as `S3.EXPIRE.OBJECT`, begins with `S3`.
  private static func meaning(of operation: String) -> Meaning {
    let parts = operation.split(separator: ".")
    if parts.first == "S3" { return .nothing }
    guard parts.count == 3 else { return .unknown(operation: operation) }
    switch (parts[1], parts[2]) {
    case ("DELETE", _), ("OPTIONS", _): return .nothing
    case ("GET", "OBJECT"), ("HEAD", "OBJECT"), ("SELECT", "OBJECT"): return .read
    case ("PUT", "OBJECT"), ("POST", "OBJECT"), ("COPY", "OBJECT"), ("POST", "UPLOAD"): return .write
    case (_, let subject):
      if reads.contains(subject) { return .read }
      return writes.contains(subject) ? .write : others.contains(subject) ? .nothing : .unknown(operation: operation)
    }
  }
}

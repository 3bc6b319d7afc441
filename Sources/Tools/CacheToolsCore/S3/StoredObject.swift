import Primitives
import TextFormats

/// An object as a listing or HEAD shows it.
package struct StoredObject: Hashable, Sendable {
  package var key: Bytes
  package var sizeBytes: Int64
  /// When it was written, by the store's clock, in milliseconds since 1970.
  package var modifiedAtMilliseconds: Int64
  /// The ETag as the store writes it, with its quotes. Empty if there is none.
  package var tag: String

  package init(key: Bytes, sizeBytes: Int64, modifiedAtMilliseconds: Int64, tag: String = "") {
    self.key = key
    self.sizeBytes = sizeBytes
    self.modifiedAtMilliseconds = modifiedAtMilliseconds
    self.tag = tag
  }
}

/// A page of `ListObjectsV2`.
package struct ObjectPage: Hashable, Sendable {
  package static let maxKeys = 1_000

  package var objects: [StoredObject]
  /// Leads to the next page; nil at the end.
  package var continuation: String?

  package init(objects: [StoredObject], continuation: String? = nil) {
    self.objects = objects
    self.continuation = continuation
  }

  /// - Parameters:
  ///   - after: begins with the first key that is greater. Ignored if `continuation` is given.
  package static func request(prefix: Bytes, after: Bytes? = nil, continuation: String? = nil) -> StoreRequest {
    var request = StoreRequest("GET")
    request.query = [.init("list-type", "2"), .init("encoding-type", "url"), .init("max-keys", "\(maxKeys)")]
    if prefix.count > 0 { request.query.append(.init("prefix", prefix.string)) }
    if let continuation {
      request.query.append(.init("continuation-token", continuation))
    } else if let after {
      request.query.append(.init("start-after", after.string))
    }
    return request
  }

  package init(parsing body: [UInt8]) throws(BucketFault) {
    let list: XMLElement
    do throws(XMLElement.Fault) { list = try XMLElement(parsing: body) } catch {
      throw .answer("the listing is \(error)")
    }
    guard list.name == "ListBucketResult" else { throw .answer("<\(list.name)> came instead of a listing") }
    let isEncoded = list.string("EncodingType")?.lowercased() == "url"
    objects = []
    for item in list.children where item.name == "Contents" {
      guard let name = item.first("Key")?.text, let key = isEncoded ? decoded(name) : name,
        let size = item.string("Size").flatMap({ Int64($0) }), size >= 0,
        let modified = item.string("LastModified").flatMap({ TimestampText.milliseconds($0) })
      else { throw .answer("the listing has an object without key, size or time") }
      objects.append(
        StoredObject(
          key: Bytes(key), sizeBytes: size, modifiedAtMilliseconds: modified, tag: item.string("ETag") ?? ""))
    }
    guard list.string("IsTruncated") == "true" else { return }
    guard let token = list.string("NextContinuationToken"), !token.isEmpty else {
      throw .answer("the listing goes on, but the server does not say where")
    }
    continuation = token
  }
}

/// Times in HTTP headers: `Fri, 24 May 2013 00:00:00 GMT`.
package enum HTTPDate {
  private static let months = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"]

  package static func milliseconds(_ text: String) -> Int64? {
    let parts = text.split(separator: " ")
    guard parts.count == 6, parts[5] == "GMT", let month = month(String(parts[2])) else { return nil }
    return TimestampText.milliseconds("\(parts[3])-\(month)-\(parts[1])T\(parts[4])Z")
  }

  /// `05` for `May`.
  static func month(_ name: String) -> String? { months.firstIndex(of: name).map { ($0 < 9 ? "0" : "") + "\($0 + 1)" } }
}

/// The text of a listing with `encoding-type=url`, in which `+` is a space. Nil if an escape is broken.
private func decoded(_ text: [UInt8]) -> [UInt8]? {
  PercentEncoding.decoded(text.map { $0 == UInt8(ascii: "+") ? UInt8(ascii: " ") : $0 }[...])
}

/// The first page of `ListMultipartUploads`.
package enum UnfinishedUploads {
  package static func request(prefix: String) -> StoreRequest {
    var request = StoreRequest("GET")
    request.query = [.init("uploads", ""), .init("encoding-type", "url"), .init("prefix", prefix)]
    return request
  }

  /// Nil if the answer is not such a page.
  package static func count(parsing body: [UInt8], begunBefore time: Int64) -> Int? {
    guard let list = try? XMLElement(parsing: body), list.name == "ListMultipartUploadsResult" else { return nil }
    return list.children.count { $0.string("Initiated").flatMap { TimestampText.milliseconds($0) } ?? .max < time }
  }
}

/// Reads `2030-01-31T12:00:00Z`, also with an offset such as `+01:00` in place of the `Z`.
func zonedMilliseconds(_ text: String) -> Int64? {
  let zone = Array(text.utf8.suffix(6))
  guard zone.count == 6, "+-".utf8.contains(zone[0]) else { return TimestampText.milliseconds(text) }
  guard let local = TimestampText.milliseconds(text.dropLast(6) + "Z"),
    let offset = TimestampText.milliseconds("1970-01-01T\(text.suffix(5)):00Z")
  else { return nil }
  return zone[0] == UInt8(ascii: "+") ? local - offset : local + offset
}

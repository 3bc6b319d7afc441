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
      throw .answer("the listing is incomplete, but the server does not say where it continues")
    }
    continuation = token
  }
}

/// The text of a listing with `encoding-type=url`, in which `+` is a space. Nil if an escape is broken.
private func decoded(_ text: [UInt8]) -> [UInt8]? {
  PercentEncoding.decoded(text.map { $0 == UInt8(ascii: "+") ? UInt8(ascii: " ") : $0 }[...])
}

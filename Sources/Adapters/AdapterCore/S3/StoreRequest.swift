import Primitives
import TextFormats

/// A request to an object store, before it is signed.
package struct StoreRequest: Hashable, Sendable {
  package struct Field: Hashable, Sendable {
    package var name: String
    package var value: String

    package init(_ name: String, _ value: String) {
      self.name = name
      self.value = value
    }
  }

  package var method: String
  /// The object; nil for the bucket itself.
  package var key: Bytes?
  package var query: [Field] = []
  package var headers: [Field] = []
  package var body: [UInt8] = []
  /// May be sent twice.
  package var isIdempotent = true

  package init(_ method: String, key: Bytes? = nil) {
    self.method = method
    self.key = key
  }

  /// The query as it is signed and sent: sorted, and with `=` after every name.
  var queryText: String {
    query.map { (PercentEncoding.encoded($0.name.utf8), PercentEncoding.encoded($0.value.utf8)) }
      .sorted { $0 < $1 }.map { "\($0)=\($1)" }.joined(separator: "&")
  }

  /// The path with the query, as in the request's first line.
  package func target(at address: BucketAddress) -> String {
    let query = queryText
    return address.path(of: key) + (query.isEmpty ? "" : "?\(query)")
  }
}

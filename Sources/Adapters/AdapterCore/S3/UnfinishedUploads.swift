import TextFormats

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

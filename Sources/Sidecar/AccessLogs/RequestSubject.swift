/// What a request is about. In S3, the query changes what a method does to the object that the path names.
package enum RequestSubject: Hashable, Sendable {
  case blob
  /// The blob, but the body of the request or of the answer is not its content: a copy, or its attributes.
  case description
  /// A multipart upload that has not ended: its start, a part, the list of its parts, its completion or its abort.
  case upload(hasBegun: Bool)
  /// Tags, rights, locks and the like, which tools read and write without using the blob.
  case annotation

  private static let annotations: [StaticString] = ["tagging", "acl", "legal-hold", "retention", "restore", "torrent"]

  /// - Parameter range: the request's target.
  init(_ line: Span<UInt8>, _ range: Range<Int>) {
    self = .blob
    guard var end = line.firstPlace(of: UInt8(ascii: "?"), from: range.lowerBound) else { return }
    while end < range.upperBound {
      let start = end + 1
      end = min(line.firstPlace(of: UInt8(ascii: "&"), from: start) ?? .max, range.upperBound)
      let name = start..<min(line.firstPlace(of: UInt8(ascii: "="), from: start) ?? .max, end)
      if line.isText("uploadId", name) || line.isText("uploads", name) {
        self = .upload(hasBegun: line.isText("uploadId", name))
        return
      }
      if Self.annotations.contains(where: { line.isText($0, name) }) {
        self = .annotation
        return
      }
      if line.isText("attributes", name) || line.isText("x-id=CopyObject", start..<end) { self = .description }
    }
  }
}

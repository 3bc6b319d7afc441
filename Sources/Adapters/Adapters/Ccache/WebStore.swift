import NIOCore
import Wire

/// Blobs in an HTTP cache, under the same names as in a folder.
package struct WebStore: BlobStore {
  private static let maxConnections = 64
  private static let connectSeconds: Int64 = 5
  private static let answerSeconds: Int64 = 30

  package let place: String
  private let client: WebClient
  private let path: String
  private let headers: [(name: String, value: String)]
  private let watch: StoreWatch

  /// - Parameters:
  ///   - place: the URL without secrets, for messages.
  ///   - path: the percent-encoded path above all blobs; empty or with a slash at its beginning.
  package init(
    _ server: WebClient.Server, tls: ClientTLSFiles?, place: String, path: String,
    headers: [(name: String, value: String)]
  ) {
    var limits = WebClient.Limits()
    limits.maxConnections = Self.maxConnections
    limits.connectTimeout = .seconds(Self.connectSeconds)
    limits.answerTimeout = .seconds(Self.answerSeconds)
    limits.maxAnswerBytes = RemoteBlobs.maxBlobBytes
    let client = WebClient(server, tls: tls, limits: limits)
    watch = StoreWatch(place: place) {
      let answer = try? await client.send("GET", "\(path)/\(RemoteBlobs.probeName)", headers: headers)
      return answer.map { !Self.isOverloaded($0) } ?? false
    }
    self.client = client
    self.place = place
    self.path = path
    self.headers = headers
  }

  package func read(_ name: String) throws(BlobStoreFailure) -> (any BlobReader)? {
    let answer = try send("GET", name)
    return try isFound(answer, "GET", name) ? RemoteBlobs.reader(answer.body) : nil
  }

  package func size(_ name: String) throws(BlobStoreFailure) -> Int64? {
    let answer = try send("HEAD", name)
    guard try isFound(answer, "HEAD", name) else { return nil }
    return answer.header("content-length").flatMap { Int64($0) } ?? 0
  }

  package func remove(_ name: String) throws(BlobStoreFailure) -> Bool {
    try isFound(try send("DELETE", name), "DELETE", name)
  }

  package func write(_ name: String, bytes: Int64) throws(BlobStoreFailure) -> any BlobWriter {
    try RemoteBlobs.writer(bytes: bytes) { body throws(BlobStoreFailure) in
      guard try isFound(try send("PUT", name, body), "PUT", name) else {
        throw BlobStoreFailure("\(place)/\(name): the server does not accept PUT there")
      }
    }
  }

  private func isFound(_ answer: WebAnswer, _ method: String, _ name: String) throws(BlobStoreFailure) -> Bool {
    switch answer.status {
    case 200..<300: return true
    case 404, 410: return false
    default: throw BlobStoreFailure("\(place)/\(name): the server answers \(method) with \(answer.status)")
    }
  }

  private func send(
    _ method: String, _ name: String, _ body: ByteBuffer = ByteBuffer()
  ) throws(BlobStoreFailure) -> WebAnswer {
    let target = "\(path)/\(name)"
    return try watch.perform { [client, headers] in
      let answer = try await client.send(method, target, headers: headers, body: body)
      if Self.isOverloaded(answer) { throw BlobStoreFailure("the server answers \(method) with \(answer.status)") }
      return answer
    } isOutage: { error in
      switch error as? WebFailure {
      case .unreachable?, .unanswered?, nil: true
      default: false
      }
    }
  }

  /// Other errors, such as a full disk, leave the server able to answer reads.
  private static func isOverloaded(_ answer: WebAnswer) -> Bool { [429, 502, 503, 504].contains(answer.status) }
}

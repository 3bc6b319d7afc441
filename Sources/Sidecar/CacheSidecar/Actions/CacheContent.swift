import HostSupport
import NIOCore
import Primitives
import References
import SidecarCore
import TextFormats
import Wire

/// The place where the sidecar can read what a cache has stored under a key: the cache's folder or its URL.
package struct CacheContent: Sendable, Equatable, CustomStringConvertible {
  enum Place: Sendable, Equatable {
    case folder(String)
    /// `path` begins and ends with a slash.
    case server(host: String, port: Int, path: String)
  }

  package typealias Failure = ContentFailure

  /// What a server demands of those who read from it.
  package struct Access: Sendable, Equatable {
    var isSecure: Bool
    /// Nil for the system's authorities.
    var authoritiesFile: String?
    /// The value of the header `authorization`. No message may show it.
    var authorization: String?

    /// `credentials` are `USER:PASSWORD`.
    package init(isSecure: Bool = false, authoritiesFile: String? = nil, credentials: Bytes? = nil) {
      self.isSecure = isSecure
      self.authoritiesFile = authoritiesFile
      authorization = credentials.map { "Basic \(Base64.padded($0))" }
    }
  }

  let place: Place
  let access: Access
  /// Nil for a folder.
  let client: WebClient?

  package init(folder: String) {
    place = .folder(folder)
    access = Access()
    client = nil
  }

  package init(host: String, port: Int, path: String, access: Access) throws {
    self.access = access
    let folder = (path.hasPrefix("/") ? "" : "/") + path + (path.hasSuffix("/") ? "" : "/")
    place = .server(host: host, port: port, path: folder)
    var limits = WebClient.Limits()
    limits.answerTimeout = .seconds(30)
    limits.maxAnswerBytes = ActionWalk.maxMessageBytes
    let tls = access.isSecure ? try ClientTLSFiles(loading: .init(authoritiesFile: access.authoritiesFile)) : nil
    client = WebClient(.tcp(host: host, port: port), tls: tls, limits: limits)
  }

  package static func == (left: CacheContent, right: CacheContent) -> Bool {
    left.place == right.place && left.access == right.access
  }

  package var description: String {
    switch place {
    case .folder(let path): path
    case .server(let host, let port, let path):
      "\(access.isSecure ? "https" : "http")://\(host.contains(":") ? "[\(host)]" : host):\(port)\(path)"
    }
  }
}

/// Reads one cache.
struct ContentSource: Sendable {
  let content: CacheContent
  let cache: String
  let ownReads: OwnReads

  private static let patience = Duration.seconds(30)

  /// Reads an action, and the trees and directories that it names. `awaitsTrees`: an absent one may still arrive.
  func reading(of key: Bytes, fits: Bool, awaitsTrees: Bool) async -> ActionReading {
    var walk = ActionWalk(key, .configured(fits: fits)) {
      CompressedMessage.unzipped($0, limit: ActionWalk.maxMessageBytes)
    }
    while true {
      switch walk.state {
      case .done(let reading):
        guard let tree = walk.absentTree, !awaitsTrees else { return reading }
        return .useless(ActionReading.reason(absent: tree))
      case .needs(let next):
        do { walk.take(.success(Array(try await read(next).readableBytesView))) } catch { walk.take(.failure(error)) }
      }
    }
  }

  /// Reads a blob as a whole, unless it has more than `ActionWalk.maxMessageBytes`.
  func read(_ key: Bytes) async throws(CacheContent.Failure) -> ByteBuffer {
    guard let recorder = ownReads.recorder(of: cache) else { return try await fetch(key) }
    guard let didRead = await Self.onThread({ recorder(key) }) ?? nil else { return try await fetch(key) }
    let result: Result<ByteBuffer, CacheContent.Failure>
    do { result = .success(try await fetch(key)) } catch { result = .failure(error) }
    _ = await Self.onThread(didRead)
    return try result.get()
  }

  /// Nil if the disk does not answer in time.
  private static func onThread<Value: Sendable>(_ body: @escaping @Sendable () -> Value) async -> Value? {
    await within(patience) { await ContentFolder.onThread(body) } ?? nil
  }

  private func fetch(_ key: Bytes) async throws(CacheContent.Failure) -> ByteBuffer {
    switch content.place {
    case .folder(let folder):
      let answer = await within(Self.patience) {
        await ownReads.opening(EntryName(cache: cache, key: key)) {
          await ContentFolder(path: folder).read(key, maxBytes: ActionWalk.maxMessageBytes)
        }
      }
      guard let answer else { throw .unusable("no answer within \(Self.patience)") }
      return ByteBuffer(bytes: try answer.get())
    case .server(_, _, let path):
      return try await download(path + PercentEncoding.encoded(key.array, keepsSlashes: true), key)
    }
  }

  /// The keys without a blob. Empty also if the place cannot tell it cheaply.
  func absent(of keys: [Bytes]) async -> [Bytes] {
    guard case .folder(let folder) = content.place else { return [] }
    return await ContentFolder(path: folder).absent(of: keys)
  }

  // MARK: HTTP

  private func download(_ target: String, _ key: Bytes) async throws(CacheContent.Failure) -> ByteBuffer {
    guard let client = content.client else { throw .unusable("the place is not a server") }
    ownReads.expect(EntryName(cache: cache, key: key))
    var headers = [(name: "range", value: "bytes=0-")]
    if let authorization = content.access.authorization { headers.append(("authorization", authorization)) }
    let answer: WebAnswer
    do throws(WebFailure) {
      answer = try await client.send("GET", target, headers: headers)
    } catch {
      if case .tooLong = error { throw .tooLong }
      throw .unusable(error.description)
    }
    switch answer.status {
    case 200, 206: return answer.body
    // A file without bytes has no range.
    case 416: return ByteBuffer()
    case 404, 410: throw .absent
    case 401 where content.access.authorization == nil:
      throw .unusable("the server answers with status 401: write USER:PASSWORD@ before the URL's host")
    case 401: throw .unusable("the server answers with status 401: correct the user and password in the URL")
    default: throw .unusable("the server answers with status \(answer.status)")
    }
  }
}

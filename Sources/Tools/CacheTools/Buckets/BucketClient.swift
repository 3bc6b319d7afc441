import CacheToolsCore
import HostSupport
import NIOCore
import PKI
import Primitives
import Synchronization
import Wire

/// Why a request to a bucket has failed, after repetitions. The description is a single line.
package enum BucketFailure: Error, Sendable, CustomStringConvertible {
  case unreachable(String, WebFailure)
  case refused(StoreRefusal)
  case fault(BucketFault)

  var isTemporary: Bool {
    switch self {
    case .unreachable(_, let failure): failure != .cancelled
    case .refused(let refusal): refusal.isTemporary
    case .fault: false
    }
  }

  var concernsCredentials: Bool { if case .refused(let refusal) = self { refusal.concernsCredentials } else { false } }

  package var description: String {
    switch self {
    case .unreachable(let server, let failure): "\(server): \(failure)"
    case .refused(let refusal): refusal.description
    case .fault(let fault): fault.description
    }
  }
}

/// The requests to one bucket. Those that fail for a moment are sent again, after random pauses.
package final class BucketClient: Sendable {
  static let maxTries = 5
  private static let firstPauseMilliseconds: Int64 = 200
  private static let maxConnections = 16
  /// Far above a listing of 1,000 keys with 1,024 bytes each, all of them escaped.
  private static let maxAnswerBytes = 32 << 20

  private static let hashes = SignatureHashes(
    sha256: { SHA256.digest(of: $0) }, hmac: { key, message in HMACSHA256.code(of: message, key: key) })

  package let place: BucketPlace
  package let address: BucketAddress
  private let web: WebClient
  private let userAgent: String
  /// Reads variables and files again, because keys that expire are replaced there.
  private let load: @Sendable () throws(BucketFault) -> BucketAccess
  private let signature: Mutex<RequestSignature>

  /// - Parameters:
  ///   - environment: the variables that AWS' own tools read.
  ///   - endpoint: the URL of the store; nil for what the variables and files say.
  ///   - userAgent: see `OwnRequests`.
  package init(_ place: BucketPlace, endpoint: String?, environment: [String: String], userAgent: String)
    throws(BucketFault)
  {
    (self.place, self.userAgent) = (place, userAgent)
    let load: @Sendable () throws(BucketFault) -> BucketAccess = { () throws(BucketFault) in
      try BucketFiles.access(environment: environment, endpoint: endpoint)
    }
    let access = try load()
    address = try BucketAddress(bucket: place.bucket, endpoint: access.endpoint, style: access.style)
    let authorities = try access.authorityFile.map { path throws(BucketFault) in try BucketFiles.authorities(path) }
    var tls: ClientTLSContext?
    if address.isSecure {
      do throws(WireError) { tls = try ClientTLSContext(authorities: authorities, identity: nil) } catch {
        throw .settings(error.description)
      }
    }
    var limits = WebClient.Limits()
    limits.maxConnections = Self.maxConnections
    limits.maxAnswerBytes = Self.maxAnswerBytes
    web = WebClient(.tcp(host: address.host, port: address.port), tls: tls, limits: limits)
    signature = Mutex(RequestSignature(access.credentials, region: access.region, hashes: Self.hashes))
    self.load = load
  }

  /// Sends a request until it is answered with a status below 300, or with one that repetition does not change.
  func send(
    _ request: StoreRequest, maxTries: Int = BucketClient.maxTries
  ) async throws(BucketFailure) -> WebAnswer {
    var hasReloaded = false
    var pause = Self.firstPauseMilliseconds
    for attempt in 1... {
      let failure: BucketFailure
      switch await answer(to: request) {
      case .success(let answer): return answer
      case .failure(let reason): failure = reason
      }
      if failure.concernsCredentials, !hasReloaded {
        hasReloaded = true
        try reload()
        continue
      }
      guard failure.isTemporary, attempt < maxTries else { throw failure }
      // If the task is cancelled, the next request fails at once.
      try? await Task.sleep(for: .milliseconds(Int64.random(in: pause / 2...pause)))
      pause *= 2
    }
    preconditionFailure("tries have an end")
  }

  private func answer(to request: StoreRequest) async -> Result<WebAnswer, BucketFailure> {
    do throws(WebFailure) {
      let answer = try await sendOnce(request)
      guard answer.status >= 300 else { return .success(answer) }
      return .failure(
        .refused(
          StoreRefusal(
            status: answer.status, body: Array(answer.body.readableBytesView),
            region: answer.header("x-amz-bucket-region"))))
    } catch {
      return .failure(.unreachable((address.isSecure ? "https://" : "http://") + address.authority, error))
    }
  }

  private func sendOnce(_ request: StoreRequest) async throws(WebFailure) -> WebAnswer {
    let headers = signature.withLock { $0 }
      .headers(of: request, at: address, milliseconds: wallMilliseconds())
    return try await web.send(
      request.method, request.target(at: address),
      headers: headers.map { ($0.name, $0.value) } + [("user-agent", userAgent)],
      body: ByteBuffer(bytes: request.body), isIdempotent: request.isIdempotent)
  }

  private func reload() throws(BucketFailure) {
    do throws(BucketFault) {
      let access = try load()
      signature.withLock {
        $0 = RequestSignature(access.credentials, region: access.region, hashes: Self.hashes)
      }
    } catch {
      throw .fault(error)
    }
  }
}

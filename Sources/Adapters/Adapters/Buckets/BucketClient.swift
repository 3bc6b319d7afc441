import AdapterCore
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
  /// The user of a client.
  package enum Purpose: Sendable {
    /// The janitor and the import. Their requests are not uses.
    case upkeep
    /// The same with a mark in the query, because not every store's access log has the user agent.
    case loggedUpkeep
    /// A compilation, which must not wait for a store that fails.
    case build

    var maxTries: Int { self == .build ? 1 : 5 }
    var maxConnections: Int { self == .build ? 64 : 16 }
    var userAgent: String { self == .build ? "leasehold-ccache" : OwnRequests.userAgent }
  }

  private static let firstPauseMilliseconds: Int64 = 200
  /// Far above a listing of 1,000 keys with 1,024 bytes each, all of them escaped.
  private static let maxAnswerBytes = 32 << 20

  private static let hashes = SignatureHashes(
    sha256: { SHA256.digest(of: $0) }, hmac: { key, message in HMACSHA256.code(of: message, key: key) })

  package let place: BucketPlace
  private let purpose: Purpose
  private let connections: StoreConnections
  private let keys: KeyKeeper
  /// Changes when the store names another region.
  private let route: Mutex<(access: BucketAccess, address: BucketAddress)>

  package var address: BucketAddress { route.withLock { $0.address } }

  /// - Parameters:
  ///   - environment: the variables that AWS' own tools read.
  ///   - endpoint: the URL of the store; nil for what the variables and files say.
  package init(_ place: BucketPlace, endpoint: String?, environment: [String: String], for purpose: Purpose)
    throws(BucketFault)
  {
    (self.place, self.purpose) = (place, purpose)
    let access = try BucketFiles.access(environment: environment, endpoint: endpoint)
    let address = try BucketAddress(bucket: place.bucket, endpoint: access.endpoint, style: access.style)
    var limits = WebClient.Limits()
    limits.maxConnections = purpose.maxConnections
    limits.maxAnswerBytes = purpose == .build ? RemoteBlobs.maxBlobBytes : Self.maxAnswerBytes
    let connections = StoreConnections(environment: environment, authoritiesFile: access.authorityFile, limits: limits)
    // Finds wrong settings at the start.
    try connections.client(for: address)
    self.connections = connections
    keys = KeyKeeper(connections: connections, maxTries: purpose.maxTries) { () throws(BucketFault) in
      try BucketFiles.access(environment: environment, endpoint: endpoint).keys
    }
    route = Mutex((access, address))
  }

  /// Sends a request until it is answered with a status below 300, or with one that repetition does not change.
  func send(_ given: StoreRequest, maxTries: Int? = nil) async throws(BucketFailure) -> WebAnswer {
    var request = given
    if purpose == .loggedUpkeep, request.key != nil { request.query.append(.init(AccessRecord.ownParameter, "1")) }
    var (hasRenewed, hasMoved, wereKeysRefused) = (false, false, false)
    var (tries, pause, detour): (Int, Int64, BucketAddress?) = (0, Self.firstPauseMilliseconds, nil)
    while true {
      let (access, home) = route.withLock { $0 }
      let failure: BucketFailure
      switch await answer(to: request, at: detour ?? home, region: access.region, wereKeysRefused: wereKeysRefused) {
      case .success(let answer) where answer.status < 300: return answer
      case .success(let answer):
        let refusal = StoreRefusal(
          status: answer.status, body: Array(answer.body.readableBytesView),
          region: answer.header("x-amz-bucket-region"))
        if !hasMoved, answer.status <= 400 {
          hasMoved = move(access, to: refusal.region)
          if !hasMoved { detour = answer.header("location").flatMap { home.redirected(to: $0, key: request.key) } }
          hasMoved = hasMoved || detour != nil
          if hasMoved { continue }
        }
        failure = .refused(refusal)
      case .failure(let reason): failure = reason
      }
      wereKeysRefused = failure.concernsCredentials && !hasRenewed
      hasRenewed = hasRenewed || wereKeysRefused
      if wereKeysRefused { continue }
      tries += 1
      guard failure.isTemporary, tries < maxTries ?? purpose.maxTries else { throw failure }
      // If the task is cancelled, the next request fails at once.
      try? await Task.sleep(for: .milliseconds(Int64.random(in: pause / 2...pause)))
      pause *= 2
    }
  }

  /// Returns whether requests go to this region from now on.
  private func move(_ access: BucketAccess, to region: String?) -> Bool {
    guard let moved = region.flatMap(access.moved),
      let address = try? BucketAddress(bucket: place.bucket, endpoint: moved.endpoint, style: moved.style)
    else { return false }
    route.withLock { $0 = (moved, address) }
    return true
  }

  private func answer(
    to request: StoreRequest, at address: BucketAddress, region: String, wereKeysRefused: Bool
  ) async -> Result<WebAnswer, BucketFailure> {
    let (web, signature): (WebClient, RequestSignature)
    do throws(BucketFault) {
      web = try connections.client(for: address)
      signature = RequestSignature(
        try await keys.keys(wereRefused: wereKeysRefused), region: region, hashes: Self.hashes)
    } catch {
      return .failure(.fault(error))
    }
    let headers = signature.headers(of: request, at: address, milliseconds: wallMilliseconds())
    do throws(WebFailure) {
      return .success(
        try await web.send(
          request.method, request.target(at: address),
          headers: headers.map { ($0.name, $0.value) } + [("user-agent", purpose.userAgent)],
          body: ByteBuffer(bytes: request.body), isIdempotent: request.isIdempotent))
    } catch {
      return .failure(.unreachable(address.server, error))
    }
  }
}

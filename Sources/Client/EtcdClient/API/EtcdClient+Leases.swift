import EtcdAPI

// Granting, renewing and revoking leases.
extension EtcdClient {
  /// Grants a lease.
  /// - Parameters:
  ///   - ttl: rounded up to whole seconds.
  ///   - id: nil to let the server choose.
  /// - Throws: `refused` if the ID is taken.
  public func grantLease(
    ttl: Duration, id: LeaseID? = nil, timeout: Duration? = nil
  ) async throws(EtcdError) -> Lease {
    let sent = ContinuousClock.now
    var request = EtcdLeaseGrantRequest()
    request.ttl = ttl.wholeSeconds
    request.id = id?.rawValue ?? 0
    let answer: EtcdLeaseGrantResponse = try await call(.leaseGrant, request, timeout: timeout)
    guard answer.error.isEmpty, answer.id != 0, answer.ttl > 0 else {
      throw .badAnswer(answer.error.isEmpty ? "a lease without ID or TTL" : answer.error)
    }
    let granted = Duration.seconds(answer.ttl)
    return Lease(
      id: LeaseID(rawValue: answer.id), ttl: granted, deadline: sent.advanced(by: granted))
  }

  /// Ends a lease and deletes its keys, all at one revision.
  /// - Returns: false if the lease does not exist (any more).
  @discardableResult
  public func revokeLease(_ id: LeaseID, timeout: Duration? = nil) async throws(EtcdError) -> Bool {
    var request = EtcdLeaseRevokeRequest()
    request.id = id.rawValue
    do throws(EtcdError) {
      let _: EtcdLeaseRevokeResponse = try await call(.leaseRevoke, request, timeout: timeout)
      return true
    } catch {
      guard error.isLeaseNotFound else { throw error }
      return false
    }
  }

  /// The remaining time of a lease; nil if the lease does not exist.
  public func leaseTimeToLive(
    _ id: LeaseID, returnsKeys: Bool = false, timeout: Duration? = nil
  ) async throws(EtcdError) -> LeaseTimeToLive? {
    var request = EtcdLeaseTimeToLiveRequest()
    request.id = id.rawValue
    request.keys = returnsKeys
    let answer: EtcdLeaseTimeToLiveResponse
    do throws(EtcdError) {
      answer = try await call(.leaseTimeToLive, request, timeout: timeout)
    } catch {
      guard error.isLeaseNotFound else { throw error }
      return nil
    }
    // etcd removes at most a thousand expired leases a second. A lease that waits for its removal has a negative TTL
    // and still has its keys.
    guard answer.ttl >= 0 || answer.grantedTtl > 0 else { return nil }
    return LeaseTimeToLive(
      id: id, remaining: .seconds(max(0, answer.ttl)), granted: .seconds(answer.grantedTtl),
      keys: answer.keys.map { Array($0) })
  }

  /// The IDs of all existing leases.
  public func leases(timeout: Duration? = nil) async throws(EtcdError) -> [LeaseID] {
    let answer: EtcdLeaseLeasesResponse = try await call(.leases, EtcdLeaseLeasesRequest(), timeout: timeout)
    return answer.leases.map { LeaseID(rawValue: $0.id) }
  }

  /// Renews a lease once.
  /// - Returns: the TTL, counted from now; nil if the lease does not exist (any more). While etcd is expiring the
  ///   lease, the answer may take longer.
  public func renewLease(_ id: LeaseID, timeout: Duration? = nil) async throws(EtcdError) -> Duration? {
    var request = EtcdLeaseKeepAliveRequest()
    request.id = id.rawValue
    let answer: EtcdLeaseKeepAliveResponse
    do throws(EtcdError) {
      answer = try await call(.leaseKeepAlive, request, timeout: timeout)
    } catch {
      guard error.isLeaseNotFound else { throw error }
      return nil
    }
    return answer.ttl > 0 ? .seconds(answer.ttl) : nil
  }

  /// Renews a lease until it is lost or released. All kept leases share one stream.
  /// - Parameters:
  ///   - margin: how long before `deadline` the lease counts as lost. It must cover the time to stop everything that
  ///     depends on the lease, and a slow clock.
  ///   - renewal: the time from one renewal to the next; nil for a third of the TTL.
  public func keepAlive(_ lease: Lease, margin: Duration = .zero, renewal: Duration? = nil) -> KeptLease {
    KeptLease(client: self, lease: lease, margin: margin, renewal: renewal)
  }

  /// Grants a lease and keeps renewing it.
  public func keepNewLease(
    ttl: Duration, margin: Duration = .zero, renewal: Duration? = nil, timeout: Duration? = nil
  ) async throws(EtcdError) -> KeptLease {
    keepAlive(try await grantLease(ttl: ttl, timeout: timeout), margin: margin, renewal: renewal)
  }
}

extension Duration {
  /// The duration in seconds, rounded up.
  var wholeSeconds: Int64 {
    let (seconds, attoseconds) = components
    return attoseconds > 0 && seconds < .max ? seconds + 1 : seconds
  }
}

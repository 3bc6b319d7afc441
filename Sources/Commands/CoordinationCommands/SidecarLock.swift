import CommandSupport
import LeaseholdNodeAccess
import Primitives

/// The calls of `/v1/locks/NAME`.
struct SidecarLock: Sendable {
  struct Place: Decodable {
    var candidate: String
    var token: Int64
  }

  struct Holder: Decodable {
    /// 0 if the lock is free.
    var token: Int64
    var revision: Int64
    var key: String?
    var value: String?
  }

  let name: String
  private let calls: SidecarCalls
  private let notice: OutageNotice
  private let path: String

  init(_ name: String, _ calls: SidecarCalls, _ notice: OutageNotice) {
    self.name = name
    self.calls = calls
    self.notice = notice
    path = SidecarCalls.path("/v1/locks", name)
  }

  /// Also returns when the request that succeeded was sent.
  func enqueue(value: String, ttl: Duration) async throws -> (place: Place, sentAt: ContinuousClock.Instant) {
    // A lost answer leaves a candidate that others have to wait for, so the store must be there first.
    _ = try await holder()
    let request = SidecarCalls.Request(.POST, path, fields: ["ttl": ttl.settingText, "value": value])
    return try await SidecarCalls.retrying(until: nil, notice) {
      let sentAt = ContinuousClock.now
      return (try SidecarClient.checked(try await calls.once(request, notice)).decoded(), sentAt)
    }
  }

  /// With `revision`, the answer comes when the holder has changed, or after a while.
  func holder(after revision: Int64? = nil) async throws -> Holder {
    let waiting = revision.map { SidecarCalls.Request(waitingAt: path, query: ["revision=\($0)"]) }
    let answer = try await calls.persistently(waiting ?? SidecarCalls.Request(.GET, path), until: nil, notice)
    return try SidecarClient.checked(answer).decoded()
  }

  /// Makes one attempt. Returns false if the candidate is gone.
  func renew(_ place: Place) async throws -> Bool {
    let answer = try await calls.once(SidecarCalls.Request(.PUT, "\(path)/\(place.candidate)"))
    guard answer.status != 410 else { return false }
    _ = try SidecarClient.checked(answer)
    return true
  }

  func leave(_ place: Place, until end: ContinuousClock.Instant) async throws {
    let request = SidecarCalls.Request(.DELETE, "\(path)/\(place.candidate)")
    _ = try SidecarClient.checked(try await calls.persistently(request, until: end, notice))
  }
}

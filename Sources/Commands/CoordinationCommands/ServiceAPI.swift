import CommandSupport
import Coordination
import FoundationEssentials
import LeaseholdNodeAccess
import SidecarServer
import TextFormats

/// The registry of services through a sidecar's `/v1/services`, with the same keys as in etcd's API.
struct ServiceAPI: Sendable {
  private struct Listing: Decodable {
    struct Instance: Decodable {
      var service: String
      var id: String
      var address: String
      var metadata: [String: String]
    }

    var instances: [Instance]
  }

  private static let root = "/v1/services"
  /// The API takes no shorter TTL.
  private static let minTTLSeconds: Int64 = 2
  private static let renewalsPerTTL = 3
  private static let pollPause = Duration.milliseconds(500)

  let calls: SidecarCalls
  let notice: OutageNotice

  /// The instances of all services, by the service's name.
  func instances(until end: ContinuousClock.Instant?) async throws -> [String: [ServiceInstance]] {
    try Self.instances(in: try await calls.persistently(SidecarCalls.Request(.GET, Self.root), until: end, notice))
  }

  private static func instances(in answer: SidecarClient.Answer) throws -> [String: [ServiceInstance]] {
    let listing: Listing = try SidecarClient.checked(answer).decoded()
    return Dictionary(grouping: listing.instances, by: \.service).mapValues { instances in
      instances.map { ServiceInstance(id: $0.id, address: $0.address, metadata: $0.metadata) }
    }
  }

  /// Calls `body` with the instances again and again, or with nil while the sidecar no longer answers.
  func follow(_ service: String, _ body: ([ServiceInstance]?) -> Void) async throws {
    body(try await instances(until: nil)[service] ?? [])
    while true {
      try await Task.sleep(for: Self.pollPause)
      do {
        body(try Self.instances(in: try await calls.once(SidecarCalls.Request(.GET, Self.root)))[service] ?? [])
      } catch let failure as CommandFailure {
        guard failure.code == .unavailable else { throw failure }
        body(nil)
      }
    }
  }

  /// Keeps the instance registered until the task is cancelled, and then removes it. Throws if the first registration is
  /// refused.
  /// - Parameter choosesID: a worker's name is put before the instance's ID.
  func keepRegistered(
    _ instance: ServiceInstance, of service: String, ttl: Duration, choosesID: Bool, onSuccess: () -> Void
  ) async throws {
    let ttl = Duration.seconds(max(ttl.components.seconds, Self.minTTLSeconds))
    let root = SidecarCalls.path(Self.root, service)
    var request = SidecarCalls.Request(.PUT, SidecarCalls.path(root, instance.id))
    request.body = Self.registration(of: instance, ttl: ttl)
    var hasStood = false
    while !Task.isCancelled {
      do {
        var answer = try await calls.persistently(request, until: nil, notice)
        if choosesID, let worker = answer.headers.first(where: { $0.name.lowercased() == CallerRole.workerHeader }) {
          request.path = SidecarCalls.path(root, "\(worker.value)@\(instance.id)")
          answer = try await calls.persistently(request, until: nil, notice)
        }
        _ = try SidecarClient.checked(answer)
        hasStood = true
        onSuccess()
      } catch is CancellationError {
        break
      } catch let failure as CommandFailure {
        guard hasStood else { throw failure }
        Console.complain("leasehold: the registration is refused, and is tried again: \(failure)".printable)
      }
      // A cancelled sleep ends the loop.
      try? await Task.sleep(for: ttl / Self.renewalsPerTTL)
    }
    if hasStood { await remove(request.path) }
  }

  private static func registration(of instance: ServiceInstance, ttl: Duration) -> [UInt8] {
    var writer = JSONWriter(reserving: 128)
    writer.object { writer in
      writer.member("address", instance.address)
      writer.member("metadata", texts: instance.metadata)
      writer.member("ttl", ttl.settingText)
    }
    return writer.bytes
  }

  /// Runs in a task of its own, because the caller's is cancelled.
  private func remove(_ path: String) async {
    let removal = Task { _ = try SidecarClient.checked(try await calls.once(SidecarCalls.Request(.DELETE, path))) }
    if case .failure(let error) = await removal.result {
      Console.complain("the instance stays registered until its TTL has passed: \(error)")
    }
  }
}

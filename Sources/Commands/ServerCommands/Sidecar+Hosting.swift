import AttachedSidecars
import CacheSidecar
import DeliveryCore
import HostSupport
import LeaseholdServiceSupport
import NIOCore
import NIOPosix
import Primitives
import SidecarCore
import SidecarServer
import TextFormats
import Wire

extension Sidecar: HostingSidecar {
  package var target: any HookTarget { self }
  package var janitorPatienceMilliseconds: Int64? { nil }
  package var isCutOff: Bool { hub.leaderWatch.isLost }

  package func connect(waking wakeup: Wakeup) -> DirectConnection {
    DirectConnection(to: hub, on: MultiThreadedEventLoopGroup.singleton.any(), waking: wakeup)
  }

  package func janitorName(of cache: SidecarCache) -> String { roster.janitorName(of: cache) }
  package func liveBytes(of cache: SidecarCache) -> Int64 { totals(of: cache).totals.liveBytes }
  package func downSince(of cache: SidecarCache) -> Int64? { hearing.downSince(of: cache.name) }

  package func take(_ report: JanitorReport, of cache: SidecarCache) -> Int64? {
    janitors.take(report, from: roster.cursorName(janitorName(of: cache), in: cache.name), workedThrough: nil)
  }

  package func take(_ census: JanitorCensus, of cache: SidecarCache) -> JanitorAnswer {
    janitors.take(census, of: cache.name)
    return emptyAnswer(about: cache)
  }
}

/// An attached sidecar coalesces the uses in its folders, and asks its member about the entries.
package struct AttachedHosting: HostingSidecar {
  /// A member forgets the janitor seconds after its connection has ended. This is for a member that has gone too.
  private static let temporaryPatienceMilliseconds: Int64 = 120_000

  let sidecar: AttachedSidecar
  let api: AttachedAPI

  package var isCutOff: Bool { sidecar.isCutOff }
  package var target: any HookTarget { sidecar }
  package var janitorPatienceMilliseconds: Int64? {
    sidecar.hello.isTemporary ? Self.temporaryPatienceMilliseconds : nil
  }

  package func leavesSpaceToJanitors(of cache: SidecarCache) -> Bool { cache.policy.leavesSpaceToRoots }
  package func connect(waking wakeup: Wakeup) -> DirectConnection { api.connect(waking: wakeup) }

  /// With `scope=node`, the member adds the sidecar's name itself.
  package func janitorName(of cache: SidecarCache) -> String {
    cache.policy.scope == .node
      ? CacheRoots.janitor(of: cache.name) : Attachment.janitor(of: cache.name, at: sidecar.name)
  }

  package func liveBytes(of cache: SidecarCache) -> Int64 { sidecar.liveBytes(of: cache.name) }
  package func downSince(of cache: SidecarCache) -> Int64? { nil }
  package func forEachKey(of cache: SidecarCache, _ body: (UnsafeBufferPointer<UInt8>, Int64) -> Bool) -> Int64? { nil }

  package func take(_ report: JanitorReport, of cache: SidecarCache) -> Int64? {
    var writer = JSONWriter()
    writer.object { writer in
      writer.member("op", "stat")
      writer.object("janitor") { report.encode(into: &$0) }
    }
    tell(post("/v1/ack", "name", janitorName(of: cache), writer.bytes))
    return report.disk.flatMap { cache.policy.freeSpace?.bytes(ofDisk: $0.totalBytes) }
  }

  package func take(_ census: JanitorCensus, of cache: SidecarCache) -> JanitorAnswer {
    tell(post(JanitorRequest.path, "cache", cache.name, JanitorRequest.census(census).encoded()))
    return JanitorAnswer(cache.policy, isReported: true)
  }

  package func answer(_ request: JanitorRequest, about cache: SidecarCache) async throws(SidecarStoreError)
    -> JanitorAnswer
  {
    if case .report(let news) = request {
      try await sidecar.take(news, of: cache)
      return JanitorAnswer(cache.policy, isReported: true)
    }
    if case .standings(let keys, let withReferrers) = request {
      return await api.standings(of: keys, in: cache, withReferrers: withReferrers)
    }
    let response = await api.answer(to: post(JanitorRequest.path, "cache", cache.name, request.encoded()))
    guard response.status == 200 else { throw .unavailable(String(buffer: response.body).trimmed) }
    do { return try JanitorAnswer(decoding: Array(response.body.readableBytesView)) } catch {
      throw .refused("the member's answer cannot be read: \(error)")
    }
  }

  private func post(_ path: String, _ parameter: String, _ value: String, _ body: [UInt8]) -> HTTPRequest {
    let query = "\(parameter)=\(PercentEncoding.encoded(value.utf8))"
    return HTTPRequest(method: "POST", path: path, query: query, body: ByteBuffer(bytes: body))
  }

  /// For what the janitor repeats every few seconds, so that a lost one does not matter.
  private func tell(_ request: HTTPRequest) { Task { _ = await api.answer(to: request) } }
}

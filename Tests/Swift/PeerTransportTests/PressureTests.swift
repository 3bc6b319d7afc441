import NIOCore
import PeerProtocol
import PeerTransport
import Testing

/// Peers that do not read what they are sent.
@Suite struct PressureTests {
  @Test("Bulk messages beyond the limit are dropped, and urgent ones still pass")
  func stuckBulk() async throws {
    var limits = PeerLimits()
    limits.bulkBytes = 4 << 20
    let stuck = try await RawPeer(2) { $0 == .bulk ? .welcomeAndStop : .welcome }
    let one = try await TestMember.start(1, limits: limits)
    one.transport.setPeers([PeerAddress(id: 2, urls: ["http://127.0.0.1:\(stuck.port)"])])
    #expect(await eventually { one.isConnected(to: 2) })
    // The kernel's buffers take several megabytes before anything waits in the queue.
    #expect(
      await eventually {
        for _ in 0..<16 { one.transport.send([(2, .append(256 * 1024, from: 1, to: 2))]) }
        return one.status(of: 2)!.messagesDropped > 0
      })
    #expect(await one.seen.until { $0.disconnected.contains(2) })
    #expect(one.status(of: 2)!.bulkBacklogBytes <= limits.bulkBytes)
    for number in 1...20 as ClosedRange<UInt64> { one.sendUrgent(number, to: 2) }
    #expect(await stuck.seen.until { $0.frames.contains(.message(.urgent(20))) })
    #expect(one.isConnected(to: 2))
    try await stuck.stop()
    await one.transport.close()
  }

  @Test("A single message above the queue's limit is sent")
  func largeMessage() async throws {
    var limits = PeerLimits()
    limits.bulkBytes = 1_000
    let (one, two) = (try await TestMember.start(1, limits: limits), try await TestMember.start(2))
    one.transport.setPeers([two.address])
    #expect(await one.reaches(two))
    one.transport.send([(2, .append(5 << 20, from: 1, to: 2))])
    #expect(await two.seen.until { $0.messages[1]?.contains(.append(5 << 20, from: 1, to: 2)) == true })
    await one.transport.close()
    await two.transport.close()
  }

  @Test("Either side closes a silent connection")
  func silence() async throws {
    var timing = PeerTiming.quick
    timing.urgentSilence = .milliseconds(200)
    timing.bulkSilence = .milliseconds(200)
    let deaf = try await RawPeer(2) { _ in .welcomeAndStop }
    let one = try await TestMember.start(1, timing: timing)
    one.transport.setPeers([PeerAddress(id: 2, urls: ["http://127.0.0.1:\(deaf.port)"])])
    #expect(
      await one.seen.until { $0.logs("lost a connection to another member") && $0.logs("the peer has fallen silent") })
    #expect(await one.seen.until { $0.disconnected.contains(2) })
    try await deaf.stop()
    let hello = PeerHello(
      purpose: .bulk, clusterID: TestMember.clusterID, senderID: 2, addresseeID: 1, senderURLs: [])
    let (_, seen) = try await RawPeer.dial(one.port, try PeerFrame.hello(hello).encoded().bytes)
    #expect(await seen.until { $0.closed == 1 })
    #expect(seen.now.frames.count == 1)
    await one.transport.close()
  }

  @Test("A peer that ends its connections is dialled less often")
  func fickle() async throws {
    var timing = PeerTiming.quick
    timing.maxBackoff = .seconds(10)
    let fickle = try await RawPeer(2) { $0 == .bulk ? .welcome : .welcomeAndClose }
    let one = try await TestMember.start(1, timing: timing)
    one.transport.setPeers([PeerAddress(id: 2, urls: ["http://127.0.0.1:\(fickle.port)"])])
    let begin = ContinuousClock.now
    #expect(await fickle.seen.until { $0.closed >= 8 })
    // Seven waits of at least 5, 10, 20 … 320 ms. If each were as short as the first, all would take at most 35 ms.
    #expect(ContinuousClock.now - begin >= .milliseconds(300))
    #expect(await one.seen.until { $0.log.count { $0.contains("lost a connection to another member") } >= 8 })
    // The connection may be closed or reset. Each reason is logged once.
    let warnings = one.seen.now.log.filter { $0.hasPrefix("warning lost a connection to another member") }
    #expect(!warnings.isEmpty && Set(warnings).count == warnings.count)
    try await fickle.stop()
    await one.transport.close()
  }

  @Test("An idle connection stays")
  func idle() async throws {
    var timing = PeerTiming.quick
    timing.pingInterval = .milliseconds(10)
    timing.urgentSilence = .seconds(20)
    timing.bulkSilence = .seconds(20)
    let peer = try await RawPeer(2) { _ in .welcome }
    let one = try await TestMember.start(1, timing: timing)
    one.transport.setPeers([PeerAddress(id: 2, urls: ["http://127.0.0.1:\(peer.port)"])])
    #expect(await peer.seen.until { seen in seen.frames.count { if case .ping = $0 { true } else { false } } > 100 })
    #expect(peer.seen.now.connections == 2 && peer.seen.now.closed == 0)
    try await peer.stop()
    await one.transport.close()
  }
}

import NIOCore
import PeerProtocol
import PeerTransport
import Testing

@Suite struct VersionTests {
  private static func hello(from peer: PeerAddress, to member: TestMember, newest: UInt64) throws -> [UInt8] {
    let hello = PeerHello(
      purpose: .urgent, clusterID: TestMember.clusterID, senderID: peer.id, addresseeID: member.id,
      senderURLs: peer.urls, newestVersion: newest)
    return try PeerFrame.hello(hello).encoded().bytes
  }

  @Test("A member knows whether all others are connected and support a version")
  func versions() async throws {
    let (one, two) = (try await TestMember.start(1), try await TestMember.start(2))
    // Takes the connections that the first member dials. The test itself dials in its name.
    let listener = try await RawPeer(3) { _ in .welcome }
    let three = PeerAddress(id: 3, urls: ["http://127.0.0.1:\(listener.port)"])
    #expect(one.transport.allPeersSupport(PeerVersion.newest), "there are no others")
    one.transport.setPeers([one.address, two.address, three])
    two.transport.setPeers([one.address])
    #expect(await one.reaches(two))
    #expect(await two.reaches(one))
    #expect(!one.transport.allPeersSupport(PeerVersion.oldest), "the third has not dialled")

    let old = try await RawPeer.dial(one.port, Self.hello(from: three, to: one, newest: 1))
    #expect(await eventually { one.transport.allPeersSupport(1) })
    #expect(!one.transport.allPeersSupport(PeerVersion.newest))
    // The member is restarted with a later version.
    let new = try await RawPeer.dial(one.port, Self.hello(from: three, to: one, newest: PeerVersion.newest))
    #expect(await eventually { one.transport.allPeersSupport(PeerVersion.newest) })
    #expect(await old.seen.until { $0.closed == 1 })
    try await new.channel.close().get()
    #expect(await eventually { !one.transport.allPeersSupport(1) })
    await one.transport.close()
    await two.transport.close()
    try await listener.stop()
  }

  @Test("A member that is too old for the cluster's state is refused, and learns which versions it needs")
  func tooOld() async throws {
    let one = try await TestMember.start(1)
    let needed = PeerRefusal.unknownVersion(oldest: 2, newest: PeerVersion.newest)
    let old = try await RawPeer(2) { _ in .nothing }
    let two = PeerAddress(id: 2, urls: ["http://127.0.0.1:\(old.port)"])
    one.transport.setPeers([one.address, two], oldestVersion: 2)
    let (_, seen) = try await RawPeer.dial(one.port, Self.hello(from: two, to: one, newest: 1))
    #expect(await seen.until { $0.closed == 1 })
    #expect(seen.now.frames == [.refusal(needed)])
    // The old member is dialled, too, and refuses because of this hello.
    #expect(await old.seen.until { !$0.frames.isEmpty })
    guard case .hello(let hello)? = old.seen.now.frames.first else {
      Issue.record("\(old.seen.now.frames)")
      return
    }
    #expect(hello.oldestVersion == 2)
    await one.transport.close()
    try await old.stop()
  }

  @Test("A connection that is made again asks for the version that is needed by then")
  func laterNeed() async throws {
    let one = try await TestMember.start(1)
    let other = try await RawPeer(2) { _ in .welcomeAndClose }
    let two = PeerAddress(id: 2, urls: ["http://127.0.0.1:\(other.port)"])
    func isAsked(for version: UInt64) async -> Bool {
      await other.seen.until { seen in
        seen.frames.contains { if case .hello(let hello) = $0 { hello.oldestVersion == version } else { false } }
      }
    }
    one.transport.setPeers([one.address, two])
    #expect(await isAsked(for: PeerVersion.oldest))
    one.transport.setPeers([one.address, two], oldestVersion: PeerVersion.newest)
    #expect(await isAsked(for: PeerVersion.newest))
    await one.transport.close()
    try await other.stop()
  }
}

import Foundation
import NIOCore
import NIOPosix
import PeerProtocol
import PeerTransport
import Primitives
import Raft
import Testing

@Suite struct DeliveryTests {
  @Test("Between members with TLS, all messages arrive in the order of their lane", arguments: [true, false])
  func threeMembers(isSecure: Bool) async throws {
    let pki = try TestPKI()
    var members: [TestMember] = []
    // Other tests may hold up the thread of one connection, which must not count as a stalled link.
    var timing = PeerTiming.quick
    timing.stallSilence = timing.urgentSilence
    timing.handshakeTimeout = timing.urgentSilence
    for id in 1...3 as ClosedRange<UInt64> {
      members.append(try await TestMember.start(id, tls: isSecure ? try pki.tls("member-\(id)") : nil, timing: timing))
    }
    for member in members { member.transport.setPeers(members.map(\.address)) }
    for a in members {
      for b in members where b.id != a.id { #expect(await eventually { a.isConnected(to: b.id) }) }
    }
    let numbers = Array(1...500 as ClosedRange<UInt64>)
    for member in members {
      let others = members.map(\.id).filter { $0 != member.id }
      for number in numbers {
        member.transport.send(others.flatMap { [($0, .bulk(number)), ($0, .urgent(number))] })
        if number % 100 == 0 {
          member.transport.send(others.map { ($0, .append(100_000, from: member.id, to: $0)) })
        }
      }
    }
    for member in members {
      for other in members where other.id != member.id {
        let id = other.id
        #expect(
          await member.seen.until {
            $0.urgent(from: id).last == 500 && $0.messages[id]!.count == 2 * numbers.count + 5
          })
        #expect(member.seen.now.urgent(from: id) == numbers)
        #expect(member.seen.now.bulk(from: id) == numbers)
        let appends = member.seen.now.messages[id, default: []].filter { $0.lane == .bulk }.count - numbers.count
        #expect(appends == 5)
        let status = try #require(member.status(of: id))
        #expect(status.messagesDropped == 0 && status.bytesReceived > 500_000)
        #expect(await eventually { member.status(of: id)!.bytesSent > 500_000 })
        #expect(await eventually { member.status(of: id)?.roundTrips.lastNanoseconds != nil })
        #expect(await eventually { member.status(of: id)?.activeStreams == 4 })
      }
      #expect(member.seen.now.disconnected.isEmpty)
    }
    for member in members { await member.transport.close() }
  }

  @Test("After a member's restart, its peers reconnect and learn that messages were lost")
  func restart() async throws {
    let pki = try TestPKI()
    let (tls1, tls2) = (try pki.tls("one"), try pki.tls("two"))
    let one = try await TestMember.start(1, tls: tls1)
    var two = try await TestMember.start(2, tls: tls2)
    one.transport.setPeers([two.address])
    two.transport.setPeers([one.address])
    #expect(await one.reaches(two))
    await two.transport.close()
    #expect(await one.seen.until { $0.disconnected.contains(2) })
    #expect(await eventually { !one.isConnected(to: 2) })
    one.sendBulk(1, to: 2)
    #expect(await eventually { one.status(of: 2)!.connectFailures > 2 })
    #expect(await eventually { one.status(of: 2)!.messagesDropped >= 1 })
    two = try await TestMember.start(2, tls: tls2, port: two.port)
    two.transport.setPeers([one.address])
    #expect(await one.reaches(two))
    #expect(await two.reaches(one))
    await one.transport.close()
    await two.transport.close()
  }

  @Test("Both lanes work again as soon as the peer answers")
  func brokenPath() async throws {
    var timing = PeerTiming.quick
    timing.urgentSilence = .milliseconds(500)
    timing.bulkSilence = .hours(1)
    let one = try await TestMember.start(1, timing: timing, advertises: false)
    let two = try await TestMember.start(2, timing: timing, advertises: false)
    let (toOne, toTwo) = (try await Proxy(to: one.port, plan: []), try await Proxy(to: two.port, plan: []))
    one.transport.setPeers([PeerAddress(id: 2, urls: ["http://127.0.0.1:\(toTwo.port)"])])
    two.transport.setPeers([PeerAddress(id: 1, urls: ["http://127.0.0.1:\(toOne.port)"])])
    #expect(await one.reaches(two))
    #expect(await two.reaches(one))
    toOne.swallow()
    toTwo.swallow()
    #expect(await one.reaches(two))
    #expect(await two.reaches(one))
    await one.transport.close()
    await two.transport.close()
    try await toOne.stop()
    try await toTwo.stop()
  }

  @Test("A connection that falls silent just after its peer was heard is replaced before its time limit")
  func brokenAfterwards() async throws {
    var timing = PeerTiming.quick
    timing.urgentSilence = .seconds(3)
    timing.bulkSilence = .hours(1)
    let one = try await TestMember.start(1, timing: timing, advertises: false)
    let two = try await TestMember.start(2, timing: timing, advertises: false)
    let (toOne, toTwo) = (try await Proxy(to: one.port, plan: []), try await Proxy(to: two.port, plan: []))
    one.transport.setPeers([PeerAddress(id: 2, urls: ["http://127.0.0.1:\(toTwo.port)"])])
    two.transport.setPeers([PeerAddress(id: 1, urls: ["http://127.0.0.1:\(toOne.port)"])])
    #expect(await one.reaches(two))
    #expect(await two.reaches(one))
    toTwo.swallow()
    // The second member dials anew, and only then does the first one miss its answers.
    let anew = try await Proxy(to: one.port, plan: [])
    two.transport.setPeers([PeerAddress(id: 1, urls: ["http://127.0.0.1:\(anew.port)"])])
    #expect(await one.reaches(two))
    await one.transport.close()
    await two.transport.close()
    for proxy in [toOne, toTwo, anew] { try await proxy.stop() }
  }

  @Test("All URLs of a peer are tried in turn")
  func severalURLs() async throws {
    let one = try await TestMember.start(1)
    let two = try await TestMember.start(2)
    let dead = try await TestMember.freePort()
    let urls = ["http://127.0.0.1:\(dead)", "no URL", "https://127.0.0.1:\(dead)", two.url]
    one.transport.setPeers([PeerAddress(id: 2, urls: urls)])
    #expect(await one.reaches(two))
    #expect(one.seen.now.logs("unusable peer URL"))
    #expect(one.seen.now.logs("needs TLS, which is not configured"))
    await one.transport.close()
    await two.transport.close()
  }

  @Test("Two simultaneous reasons to connect lead to one connection")
  func oneConnectionALane() async throws {
    let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
    let two = try await RawPeer(2) { _ in .welcome }
    var timing = PeerTiming.quick
    (timing.minBackoff, timing.maxBackoff) = (.milliseconds(300), .milliseconds(300))
    let one = try await TestMember.start(1, timing: timing, group: group)
    let dead = try await TestMember.freePort()
    one.transport.setPeers([PeerAddress(id: 2, urls: ["http://127.0.0.1:\(dead)"])])
    #expect(await eventually { one.status(of: 2)!.connectFailures >= 2 })
    // Block the event loop until the waits of both lanes are over, so that they end in the same turn in which the new
    // URL arrives.
    let (isHeld, release) = (Watched(false), DispatchSemaphore(value: 0))
    group.next().execute {
      isHeld.change { $0 = true }
      release.wait()
      Thread.sleep(forTimeInterval: 0.3)
    }
    #expect(await isHeld.until { $0 })
    one.transport.setPeers([PeerAddress(id: 2, urls: ["http://127.0.0.1:\(two.port)"])])
    release.signal()
    #expect(await two.seen.until { seen in seen.frames.count { if case .ping = $0 { true } else { false } } > 20 })
    #expect(two.seen.now.connections == 2 && two.seen.now.closed == 0)
    try await two.stop()
    await one.transport.close()
    try await group.shutdownGracefully()
  }

  @Test("Peers can be added, moved and removed")
  func setPeers() async throws {
    let (one, two, three) = (
      try await TestMember.start(1), try await TestMember.start(2), try await TestMember.start(3)
    )
    one.sendBulk(1, to: 2)
    #expect(one.transport.messagesToUnknownPeers == 1)
    one.transport.setPeers([two.address])
    #expect(await one.reaches(two))
    one.transport.setPeers([two.address, three.address, one.address])
    #expect(await one.reaches(three))
    #expect(one.transport.status.map(\.id) == [2, 3])
    // Member 2 moves.
    await two.transport.close()
    let moved = try await TestMember.start(2)
    one.transport.setPeers([moved.address, three.address])
    #expect(await one.reaches(moved))
    // Member 3 is removed and refused from then on.
    three.transport.setPeers([one.address])
    #expect(await three.reaches(one))
    one.transport.setPeers([moved.address], removed: [3])
    #expect(one.transport.status.map(\.id) == [2])
    let refused = one.transport.messagesToUnknownPeers
    one.sendBulk(2, to: 3)
    #expect(one.transport.messagesToUnknownPeers == refused + 1)
    #expect(await three.seen.until { $0.logs("knows that 3 has been removed") && $0.expelledBy.contains(1) })
    #expect(await eventually { !three.isConnected(to: 1) })
    #expect(await one.reaches(moved))
    for member in [one, moved, three] { await member.transport.close() }
  }

  @Test("A member is answered at its current address, even if the list of members is old")
  func movedUnheardOf() async throws {
    let (one, two) = (try await TestMember.start(1), try await TestMember.start(2))
    let old = PeerAddress(id: 2, urls: ["http://127.0.0.1:\(try await TestMember.freePort())"])
    one.transport.setPeers([old])
    two.transport.setPeers([one.address])
    #expect(await two.reaches(one))
    #expect(await one.reaches(two))
    one.transport.setPeers([old])
    #expect(await one.reaches(two))
    for member in [one, two] { await member.transport.close() }
  }

  @Test("An unknown member of the cluster is accepted and answered while it is connected")
  func guests() async throws {
    let (one, two) = (try await TestMember.start(1), try await TestMember.start(2))
    two.transport.setPeers([one.address])
    #expect(await two.reaches(one))
    #expect(await one.reaches(two))
    one.transport.setPeers([])
    #expect(await one.reaches(two))
    await two.transport.close()
    #expect(await eventually { one.transport.status.isEmpty })
    await one.transport.close()
  }

  @Test("A member describes itself to anyone that it trusts")
  func describe() async throws {
    let pki = try TestPKI()
    let tls = try pki.tls("one")
    let one = try await TestMember.start(1, tls: tls)
    let url = try PeerURL(one.url)
    let logger = one.quiet
    let bytes = try await PeerDescription.ask(url, tls: tls, group: TestMember.group, logger: logger)
    #expect(String(decoding: bytes, as: UTF8.self) == "the members")
    let stranger = try TestPKI().tls("stranger")
    await #expect(throws: PeerDescription.Failure.self) {
      try await PeerDescription.ask(url, tls: stranger, group: TestMember.group, logger: logger)
    }
    await one.transport.close()
    await #expect(throws: PeerDescription.Failure.self) {
      try await PeerDescription.ask(url, tls: tls, group: TestMember.group, logger: logger)
    }
  }
}

import AttachmentCore
import InsightCore
import Primitives
import SidecarCore
import Testing

@Suite("The messages between an attached sidecar and its member")
struct AttachmentMessageTests {
  private static var uplinks: [Uplink] {
    var hello = Uplink.Hello(name: "runner", prefix: "/leasehold/")
    hello.roots = ["c"]
    hello.process = Uplink.Process(id: "1f", version: "0.6.0")
    var certificate = Checkup.Certificate(file: "client.crt", use: "shown to the cluster")
    certificate.endsMilliseconds = 9_000
    let condition = Uplink.Condition(certificates: [certificate], refusedReload: "why")
    var late = EntryRegistration(sizeBytes: 3, idleMilliseconds: 9)
    late.lateUse = .write
    var batch = Uplink.Batch(number: 7, cache: "c", hook: "tail")
    batch.requests = [.hit, .read(sizeBytes: 5), .renew, .evict, .register(late), .register(EntryRegistration())]
    batch.keys = batch.requests.indices.map { Bytes([0xff, UInt8($0)]) }
    var news = Uplink.CacheNews(cache: "c")
    news.coalescedCount = 4
    news.lookups = Lookups(hits: 1, misses: 2)
    news.hooks = [Checkup.Hook(.socket, source: "/hits.sock", prefix: "/")]
    news.hooks[0].fault = .init(reason: "why", remedy: "how")
    return [.hello(hello), .perform(batch), .beat([news]), .condition(condition)]
  }

  private static func downlinks() throws -> [Downlink] {
    [
      .rules(try CachePolicy(flag: "c:ttl=3d,size=9GB"), pins: [.key("a*"), .prefix("b")]),
      .welcome(member: "m1", ticket: "t"), .forget(cache: "c", key: nil), .forget(cache: "c", key: "k"),
      .beat(liveBytes: ["c": 9]), .members(["https://a:2379"]), .revocations([1, 2, 3]),
      .outcomes(
        batch: 7,
        [
          .done(.renewed, .init(milliseconds: 0, lacksSize: true)), .done(.unknown, nil), .unavailable("a"),
          .refused("b"),
          .spaceExceeded,
        ]),
    ]
  }

  @Test("Each message is read as it was written, also with fields of a later release after it")
  func roundTrip() throws {
    for message in Self.uplinks { #expect(try Uplink(decoding: message.encoded() + [1, 2]) == message) }
    for message in try Self.downlinks() { #expect(try Downlink(decoding: message.encoded() + [1, 2]) == message) }
    #expect(try Uplink(decoding: [200]) == nil && Downlink(decoding: [200]) == nil)
  }

  @Test("A sidecar before 0.12 is refused with its release, but not a command, which tells none")
  func oldRelease() {
    var hello = Uplink.Hello(name: "a", prefix: "/")
    #expect(hello.refusal?.hasPrefix("a runs a release before 0.12. Upgrade it") == true)
    hello.process = Uplink.Process(id: "1", version: "0.9.0")
    let step = "Upgrade it to 0.12 first, or stop all processes and upgrade them together."
    #expect(hello.refusal == "a runs release 0.9.0. \(step)")
    for version in ["0.12.0", "0.100.0", "1.0.0", "next"] {
      hello.process?.version = version
      #expect(hello.refusal == nil, "\(version)")
    }
    var command = Uplink.Hello(name: "command-7", prefix: "/")
    command.isTemporary = true
    #expect(command.refusal == nil)
  }

  @Test("A hello may name no process")
  func helloWithoutProcess() throws {
    let hello = Uplink.hello(Uplink.Hello(name: "a", prefix: "/"))
    #expect(try Uplink(decoding: [0, 1, 0x61, 1, 0x2f, 0, 0, 1]) == hello)
  }

  @Test("A damaged message is refused, or has only keys that the store takes")
  func damage() throws {
    var random = SeededGenerator(seed: 1)
    var refusedCount = 0
    for original in Self.uplinks.map({ $0.encoded() }) + (try Self.downlinks()).map({ $0.encoded() }) {
      for _ in 0..<2_000 {
        var bytes = Array(original.prefix(Int.random(in: 1...2 * original.count, using: &random)))
        bytes[Int.random(in: bytes.indices, using: &random)] = .random(in: 0 ... .max, using: &random)
        if case .perform(let batch)? = try? Uplink(decoding: bytes) {
          #expect(batch.keys.count == batch.requests.count && !batch.keys.contains(where: \.isEmpty))
        }
        if (try? Downlink(decoding: bytes)) == nil, (try? RelayedHead(decoding: bytes)) == nil { refusedCount += 1 }
      }
    }
    #expect(refusedCount > 0)
  }
}

import ClusterNode
import EtcdAPI
import Primitives
import StateMachine
import Testing
import Wire

@Suite("Keepalives with authentication")
struct KeepAliveRightsTests {
  /// A key whose signature is the message itself.
  private struct Key: TokenKey {
    let algorithm = "XX"
    func sign(_ message: [UInt8]) -> [UInt8]? { message }
    func isValid(_ signature: [UInt8], of message: [UInt8]) -> Bool { signature == message }
  }

  private static let tokens = SignedTokens(key: Key(), ttlSeconds: 1 << 40)
  private let client: Client

  init() throws {
    var settings = EtcdSettings()
    settings.auth.tokens = .signed(Self.tokens)
    client = Client(settings)
    for id in 1...3 { _ = try client.grant(ttl: 10, id: Int64(id)) }
    try client.put("a", "", lease: 3)
    change(
      .addUser(AuthUser(name: "root", password: StoredPassword())), .grantRole(user: "root", role: "root"),
      .addUser(AuthUser(name: "alice", password: StoredPassword())), .addRole("r"),
      .grantPermission(role: "r", AuthPermission(.readWrite, key: "a")), .grantRole(user: "alice", role: "r"), .enable)
  }

  private func change(_ commands: AuthCommand...) {
    for command in commands { client.node.propose([.authored(.member, .auth(command))]) { _ in } }
  }

  private var revision: UInt64 { client.node.machine.auth.revision }

  /// Opens a stream with a token of that auth revision and asks to renew one lease.
  private func ask(_ id: Int64, _ user: String, under revision: UInt64) throws -> FakeCall {
    let token = try #require(Self.tokens.make(for: AuthStamp(user: Bytes(user), revision: revision), at: 0))
    let (call, handler) = try client.open("/etcdserverpb.Lease/LeaseKeepAlive", headers: ["token": token])
    handler.receive(EtcdLeaseKeepAliveRequest.with { $0.id = id }.wireBuffer)
    return call
  }

  private func ttls(_ call: FakeCall) throws -> [Int64] { try call.take(EtcdLeaseKeepAliveResponse.self).map(\.ttl) }

  @Test("A keepalive with an outdated token works if it needs no rights, and does not affect other streams")
  func oldTokens() throws {
    let calls = try [ask(1, "root", under: 1), ask(2, "alice", under: 1), ask(3, "alice", under: revision)]
    let refused = try ask(3, "alice", under: 1)
    client.loop.run()
    for call in calls { #expect(try ttls(call) == [10] && call.status == nil) }
    #expect(refused.status == EtcdErrors.authRevisionOld)
  }

  @Test("When rights change before a renewal is applied, each stream is checked again")
  func changedRights() throws {
    let before = client.node.proposed.count
    let (alice, root) = (try ask(3, "alice", under: revision), try ask(1, "root", under: revision))
    change(.revokeRole(user: "alice", role: "r"))
    client.loop.run()
    #expect(try ttls(root) == [10] && root.status == nil)
    #expect(alice.status == EtcdErrors.authRevisionOld)
    #expect(client.node.proposed.count == before + 3, "the change, the renewal, and that of what is left")
  }

  @Test("Enabling authentication ends anonymous streams")
  func enabled() throws {
    change(.disable)
    let (nobody, handler) = try client.open("/etcdserverpb.Lease/LeaseKeepAlive")
    handler.receive(EtcdLeaseKeepAliveRequest.with { $0.id = 1 }.wireBuffer)
    let root = try ask(2, "root", under: 1)
    change(.enable)
    client.loop.run()
    #expect(nobody.status == EtcdErrors.userEmpty)
    #expect(try ttls(root) == [10] && root.status == nil)
  }
}

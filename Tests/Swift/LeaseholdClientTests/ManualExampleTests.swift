import LeaseholdClient
import Testing

@Suite("Leasehold client: the manual") struct ClientManualTests {
  @Test("The page's server loses an unused blob, and its engine gets an approval")
  func page() async throws {
    let node = try await TestNode().start(policy: "ttl=1s,window=100ms,jitter=0")
    let server = BlobServer(at: node.address)
    try await server.put("k", [1])
    #expect(await server.get("k") == [1])
    try await running(server.cache) { try await until { await server.store.read("k") == nil } }

    async let isApproved = mayDeploy(PipelineClient(at: node.address)) {}
    try await until { try await node.call("POST", "/v1/confirmations/deploy-812/approve").status == 200 }
    #expect(try await isApproved)
  }
}

import EtcdClient
import Foundation
import Testing

// The example of docs/reference/client-library.md, copied exactly, to check that it compiles.
func follow() async throws {
  var configuration = try EtcdClientConfiguration(endpoints: ["https://10.0.0.1:2379", "https://10.0.0.2:2379"])
  configuration.tls = .init(authoritiesFile: "pki/ca.crt", certificateFile: "pki/me.crt", keyFile: "pki/me.key")
  try await EtcdClient.withClient(configuration) { client in
    let lease = try await client.keepNewLease(ttl: .seconds(10))  // renewed until dropped; `untilLost()` tells its end
    try await client.put("/services/master/a", "10.0.0.7:80", lease: lease.id)
    let now = try await client.range(.prefix("/services/"))
    let next = now.header.revision + 1
    for try await batch in client.watch(.prefix("/services/"), .init(startRevision: next)) {
      for event in batch.events { print(event.isDelete ? "gone:" : "here:", event.keyValue.keyText) }
    }
  }
}

@Suite("EtcdClient: the manual") struct ManualExampleTests {
  @Test("The manual's example is the one that is compiled here")
  func example() throws {
    let here = URL(filePath: #filePath)
    let root = here.deletingLastPathComponent().deletingLastPathComponent().deletingLastPathComponent()
      .deletingLastPathComponent()
    let page = try String(contentsOf: root.appending(path: "docs/reference/client-library.md"), encoding: .utf8)
    let example = try #require(page.components(separatedBy: "```swift\n").dropFirst().first)
    let code = try #require(example.components(separatedBy: "```").first)
    let compiled = try String(contentsOf: here, encoding: .utf8)
    // The example's imports are at the top of this file, among others.
    for part in code.components(separatedBy: "\n\n") { #expect(compiled.contains(part), "\(part)") }
  }
}

import Foundation
import LeaseholdClient
import TestSupport
import Testing

@Suite("Access to the sidecar") struct AccessTests {
  @Test("A certificate or a token opens the next member that runs, and a wrong one gives one error")
  func credentials() async throws {
    let node = TestNode()
    for folder in ["pki", "other"] {
      try node.launch(["pki", "init", "--dir", folder]).waitUntilExit()
      try node.launch(["pki", "issue", "--dir", folder, "--name", "n", "--server", "--client", "--host", node.host])
        .waitUntilExit()
    }
    let token = "0123456789abcdef0123\n"
    let file = node.folder.file
    _ = FileManager.default.createFile(
      atPath: file("tokens"), contents: Data(token.utf8), attributes: [.posixPermissions: 0o600])
    try await node.start(
      alsoAt: "\(node.host):17379",
      flags: [
        "--sidecar-cert-file", "pki/n.crt", "--sidecar-key-file", "pki/n.key", "--sidecar-trusted-ca-file",
        "pki/ca.crt",
        "--sidecar-token-file", "tokens",
      ])
    func address(_ credentials: SidecarAddress.Credentials?, trusting: String = "pki") throws -> SidecarAddress {
      let urls = ["https://\(node.host):17378", "https://\(node.host):17379"]
      return try .members(urls, authoritiesFile: file("\(trusting)/ca.crt"), credentials: credentials)
    }
    for good in try [
      address(.token(token)), address(.certificate(file: file("pki/n.crt"), keyFile: file("pki/n.key"))),
    ] {
      #expect(try await PipelineClient(at: good).run("p") { true })
    }
    let stranger = try address(.certificate(file: file("other/n.crt"), keyFile: file("other/n.key")))
    for bad in try [stranger, address(nil), address(.token("wrong")), address(.token(token), trusting: "other")] {
      #expect(await failure { try await PipelineClient(at: bad).cancel("p") } == .accessDenied)
    }
    let log = TestLog()
    try await running(LeasedCache("blobs", at: stranger, store: MemoryStore(), logger: log.logger)) {
      let line = try await log.onlyError()
      #expect(line.contains("certificate"))
    }
    node.kill()
  }

  @Test("A 404 that does not come from the API is an outage")
  func foreignNotFound() async throws {
    // A server of an empty folder stands in for a proxy without a backend.
    let node = TestNode()
    let script = """
      import http.server, socketserver
      socketserver.TCPServer.allow_reuse_address = True
      socketserver.TCPServer(("\(node.host)", 17380), http.server.SimpleHTTPRequestHandler).serve_forever()
      """
    let proxy = Process()
    proxy.executableURL = URL(filePath: "/usr/bin/env")
    proxy.arguments = ["python3", "-c", script]
    proxy.currentDirectoryURL = URL(filePath: node.folder.path)
    proxy.standardError = FileHandle.nullDevice
    try whileNoChildStarts(proxy.run)
    defer { kill(proxy.processIdentifier, SIGKILL) }
    let client = PipelineClient(at: try .members(["http://\(node.host):17380"]), retryingFor: .zero)
    try await until {
      let error = try await #require(throws: LeaseholdError.self) { try await client.run("p") {} }
      #expect(error.kind == .unavailable)
      return error.description.contains("status 404")
    }
    withExtendedLifetime(node) {}
  }

  @Test("A URL without a port has that of its scheme")
  func defaultPorts() async throws {
    let address = try SidecarAddress.members(["https://ci.example", "http://ci.example/", "http://[::1]"])
    #expect(address.description == "https://ci.example:443, http://ci.example:80, http://[::1]:80")
    for url in ["https://", "http://ci.example:", "http://ci.example:x", "http://ci.example/path"] {
      #expect(await failure { _ = try SidecarAddress.members([url]) } == .invalidArgument)
    }
  }

  @Test("An address that cannot work is refused at once")
  func badAddresses() async {
    for urls in [[], ["localhost:7379"], ["http://localhost:7379"]] {
      #expect(await failure { _ = try SidecarAddress.members(urls, credentials: .token("t")) } == .invalidArgument)
    }
    let error = #expect(throws: LeaseholdError.self) {
      try SidecarAddress.members(["https://localhost:7379"], authoritiesFile: "missing.crt")
    }
    #expect(error?.description.contains("missing.crt") == true)
  }
}

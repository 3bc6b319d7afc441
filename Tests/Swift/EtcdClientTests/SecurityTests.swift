import EtcdClient
import PKI
import TestSupport
import Testing

/// TLS with certificates on both sides, and users.
@Suite("EtcdClient: TLS and users", .timeLimit(.minutes(10))) struct SecurityTests {
  @Test("Certificates of both sides are verified, and replaced files are read", arguments: Program.installed)
  func tls(_ program: Program) async throws {
    let folder = TemporaryDirectory()
    let authority = try CertificateAuthority.create(directory: folder.file("ca"), name: "test CA")
    let stranger = try CertificateAuthority.create(directory: folder.file("other"), name: "other CA")
    let mine = try authority.issue(name: "node", purpose: .server, subjectAlternativeNames: ["127.0.0.1"])
    let client = try authority.issue(name: "client", purpose: .client, subjectAlternativeNames: [])
    let foreign = try stranger.issue(name: "client", purpose: .client, subjectAlternativeNames: [])
    let place = Place.free(1)
    let server = Server(
      program, place[0], cluster: place,
      tls: [
        "--cert-file", mine.certificatePath, "--key-file", mine.keyPath, "--client-cert-auth", "--trusted-ca-file",
        authority.certificatePath,
      ])
    defer { server.kill() }
    try server.start()
    func outcome(_ tls: EtcdClientConfiguration.TLS, timeout: Duration = .milliseconds(500)) async throws -> String {
      var configuration = try testConfiguration(["https://127.0.0.1:\(place[0].clientPort)"])
      configuration.tls = tls
      return try await EtcdClient.withClient(configuration) { client in
        do throws(EtcdError) {
          try await client.put("a", "1", timeout: timeout)
          return "ok"
        } catch {
          return "\(error)"
        }
      }
    }
    /// The reason is only reported when the timeout ends. On a busy machine the first timeout may be too short to learn
    /// it.
    func expectRefusal(_ tls: EtcdClientConfiguration.TLS, _ reason: String) async throws {
      var last = ""
      for seconds in [0.5, 2, 8, 30] where !last.contains(reason) {
        last = try await outcome(tls, timeout: .seconds(seconds))
      }
      #expect(last.contains(reason))
    }
    let good = EtcdClientConfiguration.TLS(
      authoritiesFile: authority.certificatePath, certificateFile: client.certificatePath, keyFile: client.keyPath)
    #expect(try await outcome(good, timeout: .seconds(300)) == "ok")
    var wrongName = good
    wrongName.serverName = "elsewhere"
    try await expectRefusal(wrongName, "the certificate is not for elsewhere")
    var distrusting = good
    distrusting.authoritiesFile = stranger.certificatePath
    try await expectRefusal(distrusting, "not a trusted authority")
    var believing = distrusting
    believing.skipsVerification = true
    #expect(try await outcome(believing, timeout: .seconds(300)) == "ok")
    var unknown = good
    (unknown.certificateFile, unknown.keyFile) = (foreign.certificatePath, foreign.keyPath)
    #expect(try await outcome(unknown) != "ok")
    #expect(try await outcome(.init(authoritiesFile: authority.certificatePath)) != "ok")
    try await expectRefusal(.init(authoritiesFile: folder.file("nothing")), "nothing")
  }

  @Test(
    "A user logs in, gets a new token when the old one has expired, and has its roles' rights",
    arguments: Program.installed)
  func users(_ program: Program) async throws {
    let (server, configuration) = try await soleServer(program)
    defer { server.kill() }
    try await EtcdClient.withClient(configuration) { client in
      try await client.addUser("root", password: "r")
      try await client.addRole("root")
      try await client.grantRole("root", to: "root")
      try await client.addUser("ada", password: "a")
      try await client.addRole("reader")
      try await client.grantPermission(.readAndWrite, on: .prefix("own/"), to: "reader")
      try await client.grantRole("reader", to: "ada")
      try await client.enableAuthentication()
    }
    var ada = configuration
    ada.credentials = .init(user: "ada", password: "a")
    try await EtcdClient.withClient(ada) { client in
      let watch = client.watch(.prefix("own/"))
      var iterator = watch.makeAsyncIterator()
      _ = try await iterator.next()
      try await client.put("own/1", "1")
      do throws(EtcdError) {
        try await client.put("alien", "1")
        Issue.record("a put without the right to")
      } catch {
        #expect(error.isPermissionDenied)
      }
      do {
        _ = try await collect(client.watch(.key("alien")), 1)
        Issue.record("a watch without the right to")
      } catch {
        #expect((error as? EtcdError)?.isPermissionDenied == true)
      }
      // etcd keeps tokens in memory, so a restart makes them invalid.
      server.kill()
      try server.start()
      // The read finds the new connection, because it may be repeated. A put that is lost with the old connection may
      // not.
      _ = try await client.get("own/1", timeout: .seconds(300))
      try await client.put("own/2", "1", timeout: .seconds(300))
      var seen: [String] = []
      while seen.count < 2, let batch = try await iterator.next() { seen += batch.events.map(\.keyValue.keyText) }
      #expect(seen == ["own/1", "own/2"])
    }
    var wrong = configuration
    wrong.credentials = .init(user: "ada", password: "b")
    try await EtcdClient.withClient(wrong) { client in
      _ = await #expect(
        throws: EtcdError.refused(
          .init(
            code: .invalidArgument,
            message: "etcdserver: authentication failed, invalid user ID or password"))
      ) { try await client.get("own/1", timeout: .seconds(60)) }
    }
  }
}

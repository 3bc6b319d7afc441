import Foundation
import Logging
import NIOCore
import NIOPosix
import TestSupport
import Testing
import Wire

/// The HTTP/1.1 client, with real sockets.
@Suite struct WebClientTests {
  private func withServer(
    _ script: @escaping @Sendable (ScriptedServer.Request) -> ScriptedServer.Step, limits: WebClient.Limits = .init(),
    _ body: (ScriptedServer, WebClient) async throws -> Void
  ) async throws {
    let server = try await ScriptedServer(script)
    let client = WebClient(.tcp(host: "127.0.0.1", port: server.port), limits: limits)
    do {
      try await body(server, client)
    } catch {
      try await server.stop()
      throw error
    }
    try await server.stop()
  }

  private func failure(_ send: () async throws(WebFailure) -> WebAnswer) async -> WebFailure? {
    do throws(WebFailure) {
      _ = try await send()
      return nil
    } catch {
      return error
    }
  }

  private func text(_ client: WebClient, _ method: String = "GET", isIdempotent: Bool? = nil) async throws -> String {
    String(buffer: try await client.send(method, "/", isIdempotent: isIdempotent).body)
  }

  @Test("A client sends requests with headers and bodies to the product's own server over one connection")
  func requests() async throws {
    let server = WireServer(group: MultiThreadedEventLoopGroup.singleton, logger: Logger(label: "test"))
    let port = try await server.listen(host: "127.0.0.1", port: 0, services: testServices()).port!
    let client = WebClient(.tcp(host: "127.0.0.1", port: port))
    #expect(String(buffer: try await client.send("GET", "/hello").body) == "hello\n")
    let large = ByteBuffer(repeating: 7, count: 3_000_000)
    #expect(try await client.send("POST", "/echo", body: large).body == large)
    let head = try await client.send("HEAD", "/hello", headers: [("x-a", "b")])
    #expect(head.status == 200 && head.header("Content-Length") == "6" && head.body.readableBytes == 0)
    #expect(try await client.send("GET", "/nowhere").status == 404)
    #expect(server.connectionCount == 1)
    await server.stop(grace: .zero)
  }

  @Test("A client trusts the given authorities only")
  func tls() async throws {
    let files = TemporaryDirectory()
    let made = try await shell(
      "cd \(files.path) && openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 2 "
        + "-subj /CN=server -addext subjectAltName=IP:127.0.0.1 -keyout key.pem -out cert.pem")
    #expect(made.status == 0, "\(made.errors)")
    let server = WireServer(group: MultiThreadedEventLoopGroup.singleton, logger: Logger(label: "test"))
    let settings = try TLSSettings(
      certificateChain: .file(files.file("cert.pem")), privateKey: .file(files.file("key.pem")))
    // The client checks the certificate on a thread pool that all tests share. The server must not give up before it.
    var services = testServices()
    services.limits.handshakeTimeout = .minutes(10)
    let port = try await server.listen(host: "127.0.0.1", port: 0, services: services, tls: settings).port!
    let trusting = try ClientTLSFiles(loading: .init(authoritiesFile: files.file("cert.pem")))
    let address = WebClient.Server.tcp(host: "127.0.0.1", port: port)
    #expect(try await WebClient(address, tls: trusting).send("GET", "/hello").status == 200)
    let wary = WebClient(address, tls: try ClientTLSFiles(loading: .init()))
    let refusal = await failure { () throws(WebFailure) in try await wary.send("GET", "/hello") }
    #expect("\(refusal.map(\.description) ?? "")".contains("the TLS handshake failed"))
    await server.stop(grace: .zero)
  }

  @Test("No more connections are opened than permitted, and all requests get their turn")
  func bounded() async throws {
    var limits = WebClient.Limits()
    limits.maxConnections = 2
    try await withServer({ _ in .send(ScriptedServer.answer("x")) }, limits: limits) { server, client in
      try await withThrowingTaskGroup(of: Int.self) { group in
        for number in 0..<50 { group.addTask { try await client.send("GET", "/\(number)").status } }
        for try await status in group { #expect(status == 200) }
      }
      #expect(server.requests.count == 50 && server.mostOpen <= 2)
    }
  }

  @Test("A request on a connection that the server has closed is sent again if that is harmless")
  func staleConnection() async throws {
    let script: @Sendable (ScriptedServer.Request) -> ScriptedServer.Step = {
      $0.request == 0 ? .send(ScriptedServer.answer("\($0.connection)")) : .close()
    }
    try await withServer(script) { _, client in
      let first = [try await text(client), try await text(client)]
      #expect(first == ["0", "1"])
      let post = await failure { () throws(WebFailure) in try await client.send("POST", "/") }
      guard case .interrupted = post else { return #expect(Bool(false), "\(post as Any)") }
      let second = [try await text(client), try await text(client, "POST", isIdempotent: true)]
      #expect(second == ["2", "3"])
    }
  }

  @Test("A request is not sent again after a part of the answer, nor over a new connection")
  func noRepetition() async throws {
    let script: @Sendable (ScriptedServer.Request) -> ScriptedServer.Step = {
      switch ($0.connection, $0.request) {
      case (0, 0): .send(ScriptedServer.answer("first"))
      case (0, _): .close(after: "HTTP/1.1 200 OK\r\ncontent-length: 10\r\n\r\nhalf")
      default: .close()
      }
    }
    try await withServer(script) { server, client in
      let first = try await text(client)
      #expect(first == "first")
      for count in 2...3 {
        #expect(await failure { () throws(WebFailure) in try await client.send("GET", "/") } != nil)
        #expect(server.requests.count == count)
      }
    }
  }

  @Test("A connection that the server wants to close is not used again")
  func closingServer() async throws {
    let answer = ScriptedServer.answer("x", headers: "connection: close\r\n")
    try await withServer({ _ in .send(answer) }) { server, client in
      for _ in 0..<2 { _ = try await text(client) }
      #expect(server.requests.map(\.connection) == [0, 1])
    }
  }

  @Test("A server that does not answer is left after a while")
  func answerTimeout() async throws {
    var limits = WebClient.Limits()
    limits.answerTimeout = .milliseconds(100)
    try await withServer({ _ in .nothing }, limits: limits) { server, client in
      let silence = await failure { () throws(WebFailure) in try await client.send("GET", "/") }
      #expect(silence == .unanswered(milliseconds: 100))
      #expect(await eventually { server.open == 0 })
    }
  }

  @Test("An answer that is too long ends its connection, and frees its place for the next request")
  func answerLimit() async throws {
    var limits = WebClient.Limits()
    limits.maxConnections = 1
    limits.maxAnswerBytes = 100
    let script: @Sendable (ScriptedServer.Request) -> ScriptedServer.Step = {
      .send(ScriptedServer.answer(String(repeating: "x", count: $0.head.hasPrefix("GET /long") ? 101 : 100)))
    }
    try await withServer(script, limits: limits) { _, client in
      let long = await failure { () throws(WebFailure) in try await client.send("GET", "/long") }
      #expect(long == .tooLong(maxBytes: 100))
      let short = try await text(client)
      #expect(short.utf8.count == 100)
    }
  }

  @Test("A request without a task needs an idle connection, and is never sent twice")
  func sendingAtOnce() async throws {
    var limits = WebClient.Limits()
    limits.maxConnections = 1
    let script: @Sendable (ScriptedServer.Request) -> ScriptedServer.Step = {
      $0.request < 2 ? .send(ScriptedServer.answer("x")) : .close()
    }
    try await withServer(script, limits: limits) { server, client in
      func status() async -> Result<Int, WebFailure>? {
        await withCheckedContinuation { continuation in
          let isSent = client.sendAtOnce("GET", "/", headers: [], body: ByteBuffer()) {
            continuation.resume(returning: $0.map(\.status))
          }
          if !isSent { continuation.resume(returning: nil) }
        }
      }
      #expect(await status() == nil)
      _ = try await text(client)
      #expect(await status() == .success(200))
      let interrupted = await status()
      #expect(throws: WebFailure.self) { try interrupted?.get() }
      #expect(await status() == nil)
      #expect(server.requests.count == 3)
      #expect(try await text(client) == "x")
    }
  }

  @Test("An unused connection is closed after a while")
  func idleConnection() async throws {
    var limits = WebClient.Limits()
    limits.idleTimeout = .milliseconds(50)
    try await withServer({ _ in .send(ScriptedServer.answer("x")) }, limits: limits) { server, client in
      _ = try await text(client)
      #expect(await eventually { server.open == 0 })
    }
  }

  @Test("A cancelled task waits neither for an answer nor for its turn")
  func cancellation() async throws {
    var limits = WebClient.Limits()
    limits.maxConnections = 1
    try await withServer({ _ in .nothing }, limits: limits) { server, client in
      let first = Task { await failure { () throws(WebFailure) in try await client.send("GET", "/1") } }
      #expect(await eventually { server.requests.count == 1 })
      let second = Task { await failure { () throws(WebFailure) in try await client.send("GET", "/2") } }
      second.cancel()
      #expect(await second.value == .cancelled)
      first.cancel()
      #expect(await first.value == .cancelled)
      #expect(server.requests.count == 1)
    }
  }

  @Test("A server that cannot be reached and an answer that is not HTTP are told apart")
  func failures() async throws {
    let files = TemporaryDirectory()
    let absent = WebClient(.unix(path: files.file("no.sock")))
    let unreachable = await failure { () throws(WebFailure) in try await absent.send("GET", "/") }
    guard case .unreachable(_, let code) = unreachable else { return #expect(Bool(false), "\(unreachable as Any)") }
    #expect(code == ENOENT)
    try await withServer({ _ in .send("SSH-2.0-OpenSSH\r\n\r\n") }) { _, client in
      let strange = await failure { () throws(WebFailure) in try await client.send("GET", "/") }
      guard case .malformed = strange else { return #expect(Bool(false), "\(strange as Any)") }
    }
  }
}

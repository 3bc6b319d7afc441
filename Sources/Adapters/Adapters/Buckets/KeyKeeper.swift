import AdapterCore
import CFolders
import Glibc
import HostSupport
import NIOCore
import Primitives
import Wire

/// Fetches the keys for a store, and renews them before they expire.
actor KeyKeeper {
  private static let maxProcessSeconds = 60
  private static let pollInterval = Duration.milliseconds(10)
  private static let pauses = Backoff(firstMilliseconds: 200, longestMilliseconds: 2_000)

  /// Reads variables and files again, because keys are replaced there, too.
  private let source: @Sendable () throws(BucketFault) -> KeySource
  private let connections: StoreConnections
  private let maxTries: Int
  private var renewal = KeyRenewal()
  private var fetching: Task<Void, Never>?

  init(connections: StoreConnections, maxTries: Int, source: @escaping @Sendable () throws(BucketFault) -> KeySource) {
    self.connections = connections
    self.maxTries = maxTries
    self.source = source
  }

  /// - Parameter wereRefused: the store has refused the last ones.
  func keys(wereRefused: Bool) async throws(BucketFault) -> BucketCredentials {
    if wereRefused { renewal.noteRefusal() }
    if fetching == nil, renewal.isDue(at: wallMilliseconds()) {
      fetching = Task(executorPreference: BlockingThreads.shared) { await self.renew() }
    }
    await fetching?.value
    guard let current = renewal.current(at: wallMilliseconds()) else { preconditionFailure("a fetch has a result") }
    return try current.get()
  }

  private func renew() async {
    let result: Result<BucketCredentials, BucketFault>
    do throws(BucketFault) {
      switch try source() {
      case .saved(let keys): result = .success(keys)
      case .process(let command): result = .success(try await run(command))
      case .webIdentity(let identity): result = .success(try await assume(identity))
      case .container(let agent): result = .success(try await ask(agent))
      }
    } catch {
      result = .failure(error)
    }
    renewal.take(result, at: wallMilliseconds())
    fetching = nil
  }

  private func assume(_ identity: WebIdentity) async throws(BucketFault) -> BucketCredentials {
    let token: [UInt8]
    switch WholeFile.read(identity.tokenFile, maxBytes: BucketCredentials.maxAnswerBytes) {
    case .success(let content): token = content
    case .failure(let failure): throw .settings("the web identity's token, \(identity.tokenFile): \(failure.reason)")
    }
    let address = try BucketAddress(url: identity.endpoint)
    let (client, context) = (
      try connections.client(for: address), "\(address.server) gives no keys for \(identity.role)"
    )
    let answer = try await repeating(context) { () async throws(WebFailure) in
      try await client.send(
        "POST", address.path(of: nil), headers: [("content-type", "application/x-www-form-urlencoded")],
        body: ByteBuffer(bytes: identity.form(token: token)), isIdempotent: true)
    }
    let body = Array(answer.body.readableBytesView)
    guard answer.status == 200 else { throw .answer("\(context): \(StoreRefusal(status: answer.status, body: body))") }
    return try BucketCredentials(roleAnswer: body)
  }

  private func ask(_ agent: ContainerAgent) async throws(BucketFault) -> BucketCredentials {
    let headers = try authorization(agent.token).map { [("authorization", $0)] } ?? []
    let context = "the container's agent at \(agent.address.server) gives no keys"
    let client = try connections.agentClient(for: agent.address)
    let answer = try await repeating(context) { () async throws(WebFailure) in
      try await client.send("GET", agent.target, headers: headers)
    }
    let body = Array(answer.body.readableBytesView)
    guard answer.status == 200 else {
      let refusal = StoreRefusal(status: answer.status, body: body)
      let words = refusal.words.isEmpty ? "" : " (\(refusal.words))"
      let remedy = refusal.isTemporary ? "try again later" : "check the role of this task or service account"
      throw .answer("\(context), but the status \(answer.status)\(words): \(remedy)")
    }
    return try BucketCredentials(agentAnswer: body)
  }

  /// Repeats a call that may succeed soon, and returns its last answer. Requests wait meanwhile, so it is made only once while
  /// the present keys are valid: `KeyRenewal` then has it repeated later.
  private func repeating(_ context: String, _ call: @Sendable () async throws(WebFailure) -> WebAnswer)
    async throws(BucketFault) -> WebAnswer
  {
    var pauses = Self.pauses
    while true {
      let isLast = pauses.count + 1 >= maxTries || renewal.hasValidKeys(at: wallMilliseconds())
      do throws(WebFailure) {
        let answer = try await call()
        let isTemporary = StoreRefusal(status: answer.status, body: Array(answer.body.readableBytesView)).isTemporary
        if isLast || !isTemporary { return answer }
      } catch {
        if isLast { throw .answer("\(context): \(error)") }
      }
      // Nothing cancels this task.
      try? await Task.sleep(for: .milliseconds(pauses.nextMilliseconds()))
    }
  }

  private func authorization(_ token: ContainerAgent.Token?) throws(BucketFault) -> String? {
    switch token {
    case nil: return nil
    case .text(let text): return try ContainerAgent.authorization(Array(text.utf8))
    case .file(let path):
      switch WholeFile.read(path, maxBytes: BucketCredentials.maxAnswerBytes) {
      case .success(let content): return try ContainerAgent.authorization(content)
      case .failure(let failure): throw .settings("the container's token, \(path): \(failure.reason)")
      }
    }
  }

  /// The command's messages go to this program's standard error.
  private func run(_ command: String) async throws(BucketFault) -> BucketCredentials {
    let output = leasehold_memory_file("keys")
    guard output >= 0 else { throw .settings("credential_process cannot be started: \(describe(errno))") }
    defer { close(output) }
    let child: ShellCommand
    do throws(SystemError) { child = try ShellCommand(command, input: [], output: output) } catch {
      throw .settings("credential_process cannot be started: \(describe(error.code))")
    }
    let deadline = ContinuousClock.now + .seconds(Self.maxProcessSeconds)
    while true {
      switch child.state() {
      case .running:
        if .now > deadline { child.kill() }
        // Nothing cancels this task.
        try? await Task.sleep(for: Self.pollInterval)
      case .failed(let why):
        throw .settings(
          "credential_process " + (.now > deadline ? "has not ended within \(Self.maxProcessSeconds) s" : why))
      case .succeeded:
        var text = [UInt8](repeating: 0, count: BucketCredentials.maxAnswerBytes)
        let count = pread(output, &text, BucketCredentials.maxAnswerBytes, 0)
        return try BucketCredentials(processOutput: Array(text.prefix(max(0, count))))
      }
    }
  }
}

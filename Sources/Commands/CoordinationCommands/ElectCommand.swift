import ArgumentParser
import CommandSupport
import Coordination
import Glibc
import LeaseholdNodeAccess
import LeaseholdServiceSupport
import SystemCalls

package struct ElectCommand: AsyncParsableCommand {
  package static let configuration = CommandConfiguration(
    commandName: "elect", abstract: "Run a command only while leading an election.",
    discussion: """
      Takes part in the same elections as etcdctl elect. The command finds the fencing token in $LEASEHOLD_FENCING_TOKEN. \
      If the lease cannot be renewed, the command gets SIGTERM before another candidate can become leader; --margin \
      sets how long before. It gets SIGKILL just before another candidate can lead. Both signals are sent even if \
      this process is suspended. The command is also stopped if this process dies. The exit code is that of the \
      command, or 75 if the leadership was lost.
      Without a command, elect prints the leader's key and value, and remains the leader until it gets SIGINT or \
      SIGTERM.
      """)

  @OptionGroup var tenure: TenureArguments
  @Flag(
    name: [.long, .customShort("l")],
    help:
      "Do not take part in the election; print the leader's key and value, and print them again whenever they change.")
  var listen = false
  @Argument(help: "The election's name.")
  var name: String
  @Argument(
    help: "The value that other clients see while this process is the leader (default: host name and process ID).")
  var value: String?
  @Argument(parsing: .postTerminator, help: "The command, after --.")
  var command: [String] = []

  package init() {}

  package func validate() throws {
    if listen, value != nil || !command.isEmpty {
      throw ValidationError("--listen takes only the election's name, without a value or a command")
    }
    if name.isEmpty { throw ValidationError("the election's name must not be empty") }
  }

  package func run() async throws {
    LiteralName.election.check(name)
    let options = try tenure.options(standardTTL: .seconds(60))
    guard !listen else { return try await coordinating { try await follow() } }
    let proposal = value ?? processName()
    let run = TenureRun(
      name: name, value: proposal, options: options, purpose: .server, command: command,
      environment: { [name] _, _ in ["LEASEHOLD_ELECTION": name] }, announcement: [proposal])
    WrappedCommand.exit(like: try await coordinating { try await run.run(through: tenure.route) })
  }

  private func follow() async throws {
    let notice = OutageNotice("cannot ask who leads \(name)")
    switch try await tenure.route.open(for: .lock, notice) {
    case .sidecar(let calls): try await follow(SidecarLock(name, calls, notice))
    case .etcd(let client):
      try await client.explainingOutages(by: notice, reading: "\(name)/") {
        try await follow(Election(name, client: client))
      }
    }
  }

  private func follow(_ lock: SidecarLock) async throws {
    var revision: Int64?
    while true {
      let leader = try await lock.holder(after: revision)
      if leader.revision != revision, let key = leader.key { Self.show(key: key, value: leader.value ?? "") }
      revision = leader.revision
    }
  }

  private func follow(_ election: Election) async throws {
    do { _ = try await election.leader() } catch {
      // `observe` would retry a refusal, too.
      guard CommandFailure(error).code == .unavailable else { throw error }
    }
    for await case let leader? in election.observe() { Self.show(key: leader.keyText, value: leader.valueText) }
  }

  private static func show(key: String, value: String) {
    Console.say(key)
    Console.say(value)
  }
}

package struct LockCommand: AsyncParsableCommand {
  package static let listingAdvice =
    "To list locks and elections, run `leasehold open`, or ask the API for GET /v1/locks."

  package static let configuration = CommandConfiguration(
    commandName: "lock", abstract: "Run a command while holding a lock.",
    discussion: """
      Uses the same locks as etcdctl lock. The command finds the fencing token in $LEASEHOLD_FENCING_TOKEN. As with \
      etcdctl, $ETCD_LOCK_KEY and $ETCD_LOCK_REV are set too. See `leasehold elect --help` for the exit codes and for \
      what happens when the lock is lost.
      After exit code 0, the lock is released at once. After a failure, lock first waits up to five minutes for the \
      processes that are left in the command's session.
      Without a command, lock prints the key and holds the lock until it gets SIGINT or SIGTERM.
      """)

  @OptionGroup var tenure: TenureArguments
  @Option(help: "Give up after waiting so long behind a holder; 0 takes only a free lock (default: never).")
  var timeout: String?
  @Argument(help: "The lock's name.")
  var name: String
  @Argument(parsing: .postTerminator, help: "The command, after --.")
  var command: [String] = []

  package init() {}

  package func validate() throws {
    if name.isEmpty { throw ValidationError("the lock's name must not be empty") }
  }

  package func run() async throws {
    LiteralName.lock.check(name)
    let options = try tenure.options(standardTTL: .seconds(10))
    let timeout = try timeout.map { try TenureArguments.duration($0, "timeout") }
    let run = TenureRun(
      name: name, value: processName(), options: options, purpose: .lock,
      turn: TurnWait(for: name, timeout: timeout), command: command,
      environment: { [name] key, token in
        ["LEASEHOLD_LOCK": name, "ETCD_LOCK_KEY": key, "ETCD_LOCK_REV": String(token)]
      })
    WrappedCommand.exit(like: try await coordinating { try await run.run(through: tenure.route) })
  }
}

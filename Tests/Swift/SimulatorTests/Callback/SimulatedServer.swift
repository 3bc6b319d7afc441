import DeliveryCore
import LeaseholdCallbackCore
import LeaseholdCallbacks
import NIOCore

/// The server that a `SimulatedCallback` calls. Its mood changes every few seconds. When the faults end, it restarts, and works.
final class SimulatedServer: @unchecked Sendable {
  enum Mood: CaseIterable {
    case quick
    case slow
    /// Each call may fail, lose its connection, or be vetoed.
    case moody
    case failing
    case refusing
    /// It carries out its calls when it wakes, also those that have timed out.
    case hanging
    /// It restarts afterwards.
    case away
  }

  /// It stands for the minute after which a call is given up.
  private static let patienceMilliseconds: Int64 = 1_500

  private unowned let world: World
  private let oracle: CallbackOracle
  private var mood = Mood.quick
  private var moodEnd: Int64 = 0
  private var life = 0
  private(set) var outcomes: [String: Int] = [:]

  init(_ world: World, _ oracle: CallbackOracle) {
    self.world = world
    self.oracle = oracle
  }

  func socket(at sidecar: SimulatedSidecar) -> any CalledServer { Socket(server: self, sidecar: sidecar) }

  private func presentMood() -> Mood {
    let isHealing = world.faults.isOver && moodEnd != .max
    guard world.now >= moodEnd || isHealing else { return mood }
    if mood == .away || isHealing { life += 1 }
    mood = isHealing ? .quick : Mood.allCases.randomElement(using: &world.generator) ?? .quick
    moodEnd = isHealing ? .max : world.now + world.random(300, 3_000) * World.millisecond
    return mood
  }

  private func answer(_ call: Call, at sidecar: SimulatedSidecar, onConnection: (@Sendable () async -> Void)?)
    async throws
    -> CallOutcome
  {
    oracle.begins(call, in: sidecar)
    defer { if !sidecar.isStopped { oracle.ends(call) } }
    let mood = presentMood()
    if mood == .refusing || mood == .away { return .refused(reason: "simulated") }
    await onConnection?()
    let lifeAtStart = life
    let deadline = world.now + Self.patienceMilliseconds * World.millisecond
    try await sidecar.sleep(mood == .slow ? world.random(50, 900) : world.random(0, 3))
    while presentMood() == .hanging {
      if world.now >= deadline { return .unanswered }
      try await sidecar.sleep(100)
    }
    if presentMood() == .away || life != lifeAtStart { return .broken(reason: "the server has ended") }
    switch mood == .moody ? world.random(0, 5) : mood == .failing ? 0 : 5 {
    case 0: return .answered(ServerAnswer(status: 500))
    case 1: return .answered(ServerAnswer(status: 409))
    case 2:
      oracle.takes(call)
      return .broken(reason: "the answer is lost")
    default:
      oracle.takes(call)
      return .answered(ServerAnswer(status: 204))
    }
  }

  private struct Socket: CalledServer, @unchecked Sendable {
    let server: SimulatedServer
    let sidecar: SimulatedSidecar

    func look() async -> SocketLook {
      sidecar.isStopped || server.presentMood() == .away
        ? .unusable(.noListener) : .listening(identity: "\(server.life)")
    }

    func post(_ call: Call, onConnection: (@Sendable () async -> Void)?) async -> CallOutcome {
      guard !sidecar.isStopped, let outcome = try? await server.answer(call, at: sidecar, onConnection: onConnection)
      else {
        return .broken(reason: "the process has ended")
      }
      let name =
        switch outcome {
        case .answered(let answer): answer.text
        case .refused: "refused"
        case .unanswered: "unanswered"
        case .broken: "broken"
        }
      server.outcomes[name, default: 0] += 1
      return outcome
    }

    func postAtOnce(deletion call: Call, then take: @escaping @Sendable (CallOutcome) -> Void) -> Bool {
      let hasIdleConnection = call.sequence.isMultiple(of: 2)
      if hasIdleConnection { Task { take(await post(call, onConnection: nil)) } }
      return hasIdleConnection
    }

    func list(_ cache: String, take: @Sendable (ByteBuffer) async -> Bool) async -> BlobListing.Ending {
      guard !sidecar.isStopped, [.quick, .slow, .moody].contains(server.presentMood()) else { return .notBegun }
      _ = await take(ByteBuffer(string: "[]"))
      return .complete
    }
  }
}

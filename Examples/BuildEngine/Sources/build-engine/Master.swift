import RedisTasks

/// What one master is at. It works for the latest leader alone, and only while it is registered: whoever sees its
/// registration end may give its tasks to others.
actor Master {
  private struct Work {
    var attempt: Int
    var token: Int64
    var task: Task<MasterAnswer, Never>
  }

  private struct Withdrawn: Hashable {
    var id: String
    var attempt: Int
    var token: Int64
  }

  private let name: String
  private let slots: Int
  private let runner: TaskRunner
  private let timeline: Timeline
  private var highestToken: Int64 = 0
  private var isRegistered = false
  private var running: [String: Work] = [:]
  /// Attempts that must not begin any more, of the latest leader.
  private var withdrawn: Set<Withdrawn> = []

  init(_ name: String, slots: Int, runner: TaskRunner, timeline: Timeline) {
    self.name = name
    self.slots = slots
    self.runner = runner
    self.timeline = timeline
  }

  func answer(_ request: MasterRequest) async -> MasterAnswer {
    switch request.operation {
    case .run:
      guard let task = request.task, let attempt = request.attempt else { return .failed("a run without a task") }
      return await run(task, attempt: attempt, token: request.token)
    case .withdraw:
      guard let task = request.task, let attempt = request.attempt else { return .failed("what is to be withdrawn?") }
      accept(request.token)
      withdrawn.insert(Withdrawn(id: task.id, attempt: attempt, token: request.token))
      await stop { $0 == task.id && $1.token <= request.token }
      return .released
    case .fence:
      accept(request.token)
      await stop { $1.token < request.token }
      return .released
    }
  }

  private func run(_ task: BuildTask, attempt: Int, token: Int64) async -> MasterAnswer {
    guard token >= highestToken else { return .refused("a later leader is at work") }
    accept(token)
    guard isRegistered else { return .refused("not registered") }
    guard !withdrawn.contains(Withdrawn(id: task.id, attempt: attempt, token: token)) else {
      return .refused("withdrawn")
    }
    guard running.count < slots, running[task.id] == nil else { return .refused("busy") }
    timeline.tell("works on \(task.id), attempt \(attempt), token \(token)")
    let work = Task { [runner] in await runner.run(task, token: token) }
    running[task.id] = Work(attempt: attempt, token: token, task: work)
    let answer = await work.value
    running[task.id] = nil
    timeline.tell("\(answer.outcome.rawValue) \(task.id)\(answer.reason.map { ": \($0)" } ?? "")")
    return answer
  }

  private func accept(_ token: Int64) {
    guard token > highestToken else { return }
    highestToken = token
    withdrawn = withdrawn.filter { $0.token >= token }
  }

  /// Returns when they have ended.
  private func stop(_ isMeant: (String, Work) -> Bool) async {
    let meant = running.filter { isMeant($0.key, $0.value) }.map(\.value.task)
    for task in meant { task.cancel() }
    for task in meant { _ = await task.value }
  }

  func registered() { isRegistered = true }

  /// The registration is about to be taken for dead.
  func unregistered() async {
    isRegistered = false
    await stop { _, _ in true }
  }
}

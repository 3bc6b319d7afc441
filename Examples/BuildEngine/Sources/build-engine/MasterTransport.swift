import Coordination
import NIOCore

/// How the leading scheduler talks to masters.
struct MasterTransport: TaskTransport {
  func perform(_ dispatched: DispatchedTask, at worker: ServiceInstance) async throws -> TaskOutcome {
    let task: BuildTask
    do { task = try BuildTask(dispatched.payload) } catch { return .failed("it cannot be read: \(error)") }
    let answer = try await ask(
      worker,
      MasterRequest(operation: .run, token: dispatched.fencingToken, task: task, attempt: dispatched.attempt))
    switch answer.outcome {
    case .done: return .done
    case .refused: return .refused
    case .failed, .cancelled, .released: return .failed(answer.reason ?? answer.outcome.rawValue)
    }
  }

  func withdraw(_ dispatched: DispatchedTask, from worker: ServiceInstance) async throws {
    let task = try BuildTask(dispatched.payload)
    try await released(
      worker,
      MasterRequest(operation: .withdraw, token: dispatched.fencingToken, task: task, attempt: dispatched.attempt))
  }

  func fence(below fencingToken: Int64, at worker: ServiceInstance) async throws {
    try await released(worker, MasterRequest(operation: .fence, token: fencingToken))
  }

  private func released(_ worker: ServiceInstance, _ request: MasterRequest) async throws {
    let answer = try await ask(worker, request)
    guard answer.outcome == .released else { throw Problem("\(worker.id) answers \(answer)") }
  }

  private func ask(_ worker: ServiceInstance, _ request: MasterRequest) async throws -> MasterAnswer {
    let parts = worker.address.split(separator: ":")
    guard parts.count == 2, let port = Int(parts[1]) else { throw Problem("\(worker.address) is no HOST:PORT") }
    let connection = try await Lines.connect(host: String(parts[0]), port: port)
    return try await connection.executeThenClose { answers, requests in
      try await requests.write(try Lines.encode(request))
      for try await line in answers { return try Lines.decode(line) }
      throw Problem("\(worker.id) has hung up")
    }
  }
}

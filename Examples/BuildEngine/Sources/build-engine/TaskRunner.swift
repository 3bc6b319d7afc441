import FoundationEssentials
import Glibc
import LeaseholdClient
import RedisTasks
import Subprocess

/// Runs a task's command, puts its output in place, and records the effect once.
struct TaskRunner: Sendable {
  private static let maxMessageBytes = 1 << 20

  let name: String
  let effects: FencedEffects
  let pipelines: PipelineClient
  let timeline: Timeline

  /// What a command starts (gcc below ccache) is in its group and ends with it, or it would go on writing.
  private static var ownGroup: PlatformOptions {
    var options = PlatformOptions()
    options.processGroupID = 0
    options.teardownSequence = [.send(signal: .kill, toProcessGroup: true, allowedDurationToNextStep: .zero)]
    return options
  }

  /// A cancelled one has ended when this returns, and leaves nothing behind.
  func run(_ task: BuildTask, token: Int64) async -> MasterAnswer {
    do {
      switch try await effects.apply(effect(of: task), of: task.id, fencingToken: token) {
      case .applied, .alreadyApplied: return .done
      case .fenced(let later): return .refused("fenced by \(later)")
      }
    } catch {
      return Task.isCancelled ? .cancelled : .failed("\(error)")
    }
  }

  /// The task of a cancelled pipeline is done with: that is its effect.
  private func effect(of task: BuildTask) async throws -> String {
    do {
      try await pipelines.run(task.pipeline) { try await build(task) }
      return "done by \(name)"
    } catch let cancel as PipelineCancelled {
      timeline.tell("\(cancel)")
      return "cancelled"
    }
  }

  private func build(_ task: BuildTask) async throws {
    let part = "\(task.output).\(name).part"
    defer { try? FileManager.default.removeItem(atPath: part) }
    let words = task.command.map { $0 == "{out}" ? part : $0 }
    let result = try await Subprocess.run(
      .name(words[0]), arguments: Arguments(Array(words.dropFirst())), platformOptions: Self.ownGroup,
      output: .discarded, error: .string(limit: Self.maxMessageBytes))
    try Task.checkCancellation()
    guard result.terminationStatus.isSuccess else {
      throw Problem("\(result.terminationStatus): \(result.standardError.prefix(300))")
    }
    try put(part, at: task.output)
  }

  /// Two attempts may put the same there, one after the other.
  private func put(_ part: String, at output: String) throws {
    guard rename(part, output) == 0 else {
      throw Problem("\(output) cannot be put in place: \(String(cString: strerror(errno)))")
    }
  }
}

import FoundationEssentials

/// A task as it stands in Redis: `{"id":"b1/main","pipeline":"b1","command":["cc","-c","main.c","-o","{out}"],"output":"main.o"}`.
struct BuildTask: Codable, Sendable {
  var id: String
  var pipeline: String
  /// Program and arguments; `{out}` stands for a file that becomes `output` when the command has succeeded.
  var command: [String]
  var output: String
  /// The time for a person's decision, if the task waits for one.
  var confirmSeconds: Int?

  init(_ bytes: [UInt8]) throws {
    self = try JSONDecoder().decode(BuildTask.self, from: Data(bytes))
    guard !id.isEmpty, !command.isEmpty, !output.isEmpty else { throw Problem("a task without id, command or output") }
  }

  static func id(in text: String) -> String? { (try? BuildTask(Array(text.utf8)))?.id }
}

/// What a scheduler asks of a master, a line of JSON on a connection of its own.
struct MasterRequest: Codable, Sendable {
  enum Operation: String, Codable, Sendable {
    /// Do it, and answer when it has ended.
    case run
    /// Answer when this attempt is certainly not worked on, and will not be.
    case withdraw
    /// Answer when nothing of a lower token's is worked on, and will not be.
    case fence
  }

  var operation: Operation
  var token: Int64
  var task: BuildTask?
  var attempt: Int?
}

/// Its answer, a line of JSON.
struct MasterAnswer: Codable, Sendable, Equatable {
  enum Outcome: String, Codable, Sendable { case done, failed, refused, cancelled, released }

  var outcome: Outcome
  var reason: String?

  static let done = MasterAnswer(outcome: .done)
  static let cancelled = MasterAnswer(outcome: .cancelled)
  static let released = MasterAnswer(outcome: .released)
  static func failed(_ reason: String) -> Self { Self(outcome: .failed, reason: reason) }
  static func refused(_ reason: String) -> Self { Self(outcome: .refused, reason: reason) }
}

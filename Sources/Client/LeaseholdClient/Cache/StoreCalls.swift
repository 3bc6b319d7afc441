import Primitives
import Synchronization

/// Calls the store. Each call has a task of its own, so that its caller can go on even if the store ignores a cancellation.
final class StoreCalls: Sendable {
  /// Holds the result when the call has ended.
  typealias Call<Value: Sendable> = SharedState<Result<Value, any Error>?>

  /// The raw value completes "the store cannot".
  private enum Action: String {
    case look = "look at a blob"
    case delete = "delete a blob"
    case measure = "measure its disk"
    case list = "list its blobs"
  }

  private struct Running {
    let action: Action
    let subject: String
    let task: Task<Void, Never>
    let start = ContinuousClock.now
  }

  /// The reports go on without a call that takes longer.
  static let reportWaitSeconds = 3
  static let cancelSeconds = 60
  private static let warningSeconds = 10
  private static let watchSeconds = 1

  private let store: any BlobStore
  private let problems: ProblemLog
  private let lastID = Atomic(0)
  private let running = Mutex<[Int: Running]>([:])

  init(_ store: any BlobStore, problems: ProblemLog) {
    self.store = store
    self.problems = problems
  }

  func look(at key: Bytes) -> Call<StoredBlob?> {
    let text = String(decoding: key.array, as: UTF8.self)
    return start(.look, key: text) { try await $0.blob(forKey: text) }
  }

  func delete(_ key: Bytes) -> Call<Void> {
    let text = String(decoding: key.array, as: UTF8.self)
    return start(.delete, key: text) { try await $0.deleteBlob(forKey: text) }
  }

  func measure() -> Call<DiskSpace?> { start(.measure) { try await $0.diskSpace() } }

  func list(_ visit: @escaping @Sendable (StoredBlob) async throws -> Void) -> Call<Void> {
    start(.list) { try await $0.forEachBlob(visit) }
  }

  /// Logs the calls that hang, and later cancels them. A listing may take any time, and ends with this task.
  func watch() async {
    while await pause(for: .seconds(Self.watchSeconds)) {
      for call in runningCalls where call.action != .list {
        let seconds = call.start.duration(to: .now).components.seconds
        guard seconds >= Self.warningSeconds else { continue }
        problems.note(
          "the store is slow to \(call.action.rawValue)", reason: "\(call.subject)no answer for \(seconds) s",
          level: .warning)
        if seconds >= Self.cancelSeconds { call.task.cancel() }
      }
    }
    for call in runningCalls where call.action == .list { call.task.cancel() }
  }

  func cancelAll() {
    for call in runningCalls { call.task.cancel() }
  }

  private var runningCalls: [Running] { running.withLock { Array($0.values) } }

  /// Logs the error of the call, unless it was cancelled.
  private func start<Value: Sendable>(
    _ action: Action, key: String? = nil, _ body: @escaping @Sendable (any BlobStore) async throws -> Value
  ) -> Call<Value> {
    let call = Call<Value>(nil)
    let id = lastID.add(1, ordering: .relaxed).newValue
    let subject = key.map { "\($0.debugDescription): " } ?? ""
    let work: @Sendable () async -> Void = { [self] in
      defer { running.withLock { $0[id] = nil } }
      do {
        let value = try await body(store)
        call.change { $0 = .success(value) }
      } catch {
        if !Task.isCancelled { problems.note("the store cannot \(action.rawValue)", reason: "\(subject)\(error)") }
        call.change { $0 = .failure(error) }
      }
    }
    running.withLock { $0[id] = Running(action: action, subject: subject, task: Task(operation: work)) }
    return call
  }
}

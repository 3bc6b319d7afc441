import Dispatch
import Glibc
import Primitives
import Synchronization
import SystemCalls

/// Looks at the paths that other processes and containers name. Such a path may lead to a file server that hangs, so another
/// thread makes the calls, and is left behind if one takes too long.
package enum ForeignPaths {
  private static let maxWaitSeconds = 10
  /// The place at which each thread that was left behind still waits. No path below one of them is looked at.
  fileprivate static let silentPlaces = Mutex<[String]>([])

  fileprivate static var newDeadline: DispatchTime { .now() + .seconds(maxWaitSeconds) }

  /// One for each place that does not answer.
  package static var warnings: [(text: String, remedy: String)] {
    silentPlaces.withLock { Set($0) }.sorted().map { place in
      let text = "\(place) does not answer, so a program that reaches an entry only through that path does not keep it"
      return (text, "check that file system or its server")
    }
  }

  static var allAnswer: Bool { silentPlaces.withLock { $0.isEmpty } }

  /// A path that does not answer stays as it is.
  package static func resolved(_ paths: [String]) -> [String] {
    zip(paths, look(at: paths, with: resolvedPath)).map { path, answer in answer ?? path }
  }

  /// The paths that exist and answer, without links.
  static func existing(_ paths: [String]) -> [String] { look(at: paths, with: realPath).compactMap(\.self) }

  static func exists(_ path: String) -> Bool { !existing([path]).isEmpty }

  /// What `body` returns for each of these absolute paths; nil for those that do not answer. With `stopsAtFirst`, the paths
  /// after the first result are not looked at.
  static func look<Answer: Sendable>(
    at paths: [String], stopsAtFirst: Bool = false, with body: @escaping @Sendable (String) -> Answer?
  ) -> [Answer?] {
    var answers: [Answer?] = []
    while answers.count < paths.count {
      answers += Lookup(Array(paths[answers.count...]), stopsAtFirst: stopsAtFirst, body).run()
    }
    return answers
  }
}

/// The work of one thread.
private final class Lookup<Answer: Sendable>: Sendable {
  private struct State {
    var answers: [Answer?] = []
    /// What the thread is looking at.
    var place: String
    var deadline = ForeignPaths.newDeadline
    var isLeftBehind = false
  }

  private let paths: [String]
  private let stopsAtFirst: Bool
  private let body: @Sendable (String) -> Answer?
  private let state: Mutex<State>
  private let ended = DispatchSemaphore(value: 0)

  /// `paths` is not empty.
  init(_ paths: [String], stopsAtFirst: Bool, _ body: @escaping @Sendable (String) -> Answer?) {
    self.paths = paths
    self.stopsAtFirst = stopsAtFirst
    self.body = body
    state = Mutex(State(place: paths[0]))
  }

  /// The answers up to the first path that does not answer, for which the last element is nil.
  func run() -> [Answer?] {
    if !ThreadStart({ self.work() }).start() { work() }
    while ended.wait(timeout: state.withLock { $0.deadline }) == .timedOut {
      if let answers = leaveBehindIfLate() { return answers }
    }
    return state.withLock { $0.answers }
  }

  private func leaveBehindIfLate() -> [Answer?]? {
    state.withLock { state in
      guard state.deadline <= .now(), state.answers.count < paths.count else { return nil }
      state.isLeftBehind = true
      ForeignPaths.silentPlaces.withLock { [place = state.place] in $0.append(place) }
      return state.answers + [nil]
    }
  }

  private func work() {
    var skipsRest = false
    for path in paths {
      let answer = !skipsRest && approach(path) ? body(path) : nil
      if stopsAtFirst, answer != nil { skipsRest = true }
      let isAwaited = state.withLock { state in
        state.answers.append(answer)
        state.deadline = ForeignPaths.newDeadline
        return !state.isLeftBehind
      }
      guard isAwaited else { return endSilence() }
    }
    ended.signal()
  }

  /// Visits the folders on the way first. If a server hangs, that finds its mount, and its other paths cost no second wait.
  /// Returns false if the path must not be looked at.
  private func approach(_ path: String) -> Bool {
    if ForeignPaths.silentPlaces.withLock({ $0.contains { path.path(below: $0) != nil } }) { return false }
    for name in path.utf8.split(separator: UInt8(ascii: "/")) {
      let place = String(decoding: path.utf8[..<name.endIndex], as: UTF8.self)
      guard move(to: place) else { return false }
      var status = stat()
      if stat(place, &status) != 0 { break }
    }
    return move(to: path)
  }

  /// Returns false if the thread was left behind.
  private func move(to place: String) -> Bool {
    state.withLock { state in
      if !state.isLeftBehind { state.place = place }
      return !state.isLeftBehind
    }
  }

  private func endSilence() {
    let place = state.withLock { $0.place }
    ForeignPaths.silentPlaces.withLock { places in
      if let index = places.firstIndex(of: place) { places.remove(at: index) }
    }
  }
}

/// Starts a thread without Dispatch. The caller may have its own table of descriptors, which a thread of the pool would inherit.
private final class ThreadStart {
  private let body: () -> Void

  init(_ body: @escaping @Sendable () -> Void) { self.body = body }

  /// Returns false if the system has no thread left.
  func start() -> Bool {
    var thread = pthread_t()
    let reference = Unmanaged.passRetained(self)
    let code = pthread_create(
      &thread, nil,
      { start in
        if let start { Unmanaged<ThreadStart>.fromOpaque(start).takeRetainedValue().body() }
        return nil
      }, reference.toOpaque())
    guard code == 0 else {
      reference.release()
      return false
    }
    pthread_detach(thread)
    return true
  }
}

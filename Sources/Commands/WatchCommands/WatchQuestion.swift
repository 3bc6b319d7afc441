import CommandSupport
import FolderCommands
import Glibc
import HostSupport
import Janitors
import Synchronization

/// The one question of `leasehold watch`, for all folders and the engine. Nothing here waits for the answer.
final class WatchQuestion: Sendable {
  private struct State {
    /// The places that have a preview, or need none.
    var readyCount = 0
    /// The previews that wait for the next question.
    var waiting: [(place: String, isEngine: Bool, lines: [String])] = []
    var waitingSince: Int64 = 0
    /// The places of the open question, and what has been typed so far.
    var asking: (places: [String], typed: [UInt8])?
    var answers: [String: Bool] = [:]
  }

  static let aboutFolders = "Delete them, and keep the folder clean from now on? [y/N]"
  private static let aboutEngine = "Remove what is unused from this engine from now on? [y/N]"
  private static let aboutBoth =
    "Delete what is unused in the container engine and in the folders, now and from now on? [y/N]"
  private static let maxAnswerBytes = 256

  let jointPreview: JointPreview
  private let placeCount: Int
  private let state = Mutex(State())

  init(placeCount: Int) {
    self.placeCount = placeCount
    jointPreview = JointPreview(placeCount: placeCount)
  }

  /// This place needs no answer.
  func pass() { state.withLock { $0.readyCount += 1 } }

  func add(_ lines: [String], about place: String, isEngine: Bool) {
    state.withLock { state in
      if state.waiting.isEmpty { state.waitingSince = monotonicMilliseconds() }
      state.readyCount += 1
      state.waiting.append((place, isEngine, lines))
    }
  }

  /// Asks when it is time, and reads what has been typed. Nil until the question about this place is answered.
  func answer(about place: String) -> Bool? {
    state.withLock { state in
      askIfReady(&state)
      guard var asking = state.asking else { return state.answers[place] }
      let agrees = Self.readAnswer(&asking.typed, waitMilliseconds: 0)
      state.asking = agrees == nil ? asking : nil
      for asked in asking.places { state.answers[asked] = agrees }
      return state.answers[place]
    }
  }

  private func askIfReady(_ state: inout State) {
    let hasWaitedEnough = monotonicMilliseconds() - state.waitingSince >= JointPreview.patienceMilliseconds
    let wasDeclined = state.answers.values.contains(false)
    guard state.asking == nil, !state.waiting.isEmpty, !wasDeclined else { return }
    guard state.readyCount >= placeCount || hasWaitedEnough else { return }
    let previews = exchange(&state.waiting, with: []).sorted { $0.place < $1.place }
    for line in previews.flatMap(\.lines) { Console.say(line) }
    switch previews.count(where: \.isEngine) {
    case 0: Console.say(Self.aboutFolders)
    case previews.count: Console.say(Self.aboutEngine)
    default: Console.say(Self.aboutBoth)
    }
    state.asking = (previews.map(\.place), [])
  }

  /// Waits for the answer.
  static func ask(_ question: String) -> Bool {
    Console.say(question)
    var typed: [UInt8] = []
    return readAnswer(&typed, waitMilliseconds: -1) == true
  }

  /// Nil before the end of the line or of the input.
  private static func readAnswer(_ typed: inout [UInt8], waitMilliseconds: Int32) -> Bool? {
    var waiting = pollfd(fd: STDIN_FILENO, events: Int16(POLLIN), revents: 0)
    while poll(&waiting, 1, waitMilliseconds) > 0 {
      var byte: UInt8 = 0
      guard read(STDIN_FILENO, &byte, 1) == 1, byte != UInt8(ascii: "\n"), typed.count < maxAnswerBytes else {
        return ["y", "yes"].contains(String(decoding: typed, as: UTF8.self).filter { !$0.isWhitespace }.lowercased())
      }
      typed.append(byte)
    }
    return nil
  }
}

import Primitives

/// Decides when an action ends because a file that it names is absent.
///
/// Absence alone ends nothing, because a copy may bring the file hours later. But a client uploads nothing while the action
/// is there. So the action ends if a client has read it, and the file is still absent a minute later.
package struct MissingFiles: Sendable {
  private struct Read {
    let firstAt: Int64
    var nextLookAt: Int64
  }

  package static let patienceMilliseconds: Int64 = 60_000

  /// One absent file for each action that has any.
  package private(set) var byAction: [Bytes: Bytes] = [:]
  private var reads: [Bytes: Read] = [:]

  package init() {}

  /// Completes "the action is deleted because …".
  package static func reason(_ file: Bytes) -> String {
    "it needs \(file), which was still missing a minute after a client's read"
  }

  package var nextLookAt: Int64? { reads.values.lazy.map(\.nextLookAt).min() }

  /// Takes the result of a look at the action's files. `file` is nil if none is absent, or if the action has gone.
  package mutating func note(_ action: Bytes, lacks file: Bytes?) {
    byAction[action] = file
    if file == nil { reads[action] = nil }
  }

  /// The look at the action's files may follow later.
  package mutating func noteRead(of action: Bytes, at time: Int64) {
    if reads[action] == nil { reads[action] = Read(firstAt: time, nextLookAt: time + Self.patienceMilliseconds) }
  }

  /// The actions whose files have to be looked for now. One that outlives this, as by a pin, comes again each minute.
  package mutating func takeDue(at now: Int64) -> [Bytes] {
    let due = reads.compactMap { $0.value.nextLookAt <= now ? $0.key : nil }
    for action in due { reads[action]?.nextLookAt = now + Self.patienceMilliseconds }
    return due
  }

  /// The file for whose lack the action ends; nil if it stays. Ask right after a look.
  package func file(ending action: Bytes, at now: Int64) -> Bytes? {
    guard let read = reads[action], now - read.firstAt >= Self.patienceMilliseconds else { return nil }
    return byAction[action]
  }
}

import Primitives

/// Whether a node sends its beats. Ordered by severity.
public enum NodeState: String, Hashable, Sendable, CaseIterable, Comparable {
  case up
  /// A beat is overdue.
  case late
  /// Three beats are missing, or the node's key is gone because it has left or its lease has expired.
  case down

  public static func < (left: NodeState, right: NodeState) -> Bool { left.rank < right.rank }

  private var rank: Int {
    switch self {
    case .up: 0
    case .late: 1
    case .down: 2
    }
  }
}

/// Judges nodes by their beats. Each change of a node's key is a beat.
///
/// A node is late when its beat is overdue by a tick. It is down when its key is deleted or three beats are missing.
/// Nothing is judged while the store is unavailable, because missing beats then say nothing about the nodes.
package struct BeatWatch: Sendable {
  package struct Verdict: Hashable, Sendable {
    package var name: String
    package var state: NodeState
  }

  package struct Node: Hashable, Sendable {
    package var state: NodeState
    /// When its last beat arrived, and since when it has been in this state.
    package var heardAt: MonotonicTime
    package var since: MonotonicTime
    package var intervalMilliseconds: Int64
    fileprivate var beat: Int64
  }

  package static let missingBeatsOfDown: Int64 = 3
  /// Upper limit for the interval that a node announces.
  package static let maxIntervalMilliseconds: Int64 = 30 * 86_400_000

  package let tickMilliseconds: Int64
  /// Nodes that have been down for this long are forgotten.
  package let memoryMilliseconds: Int64
  /// Maximum number of such nodes that are remembered.
  package static let maxDownNodes = 1_024

  package private(set) var nodes: [String: Node] = [:]
  private var isBlind = false

  package init(tickMilliseconds: Int64, memoryMilliseconds: Int64) {
    self.tickMilliseconds = tickMilliseconds
    self.memoryMilliseconds = memoryMilliseconds
  }

  /// - Parameter beat: the key's revision, which differs for each beat.
  package mutating func heard(
    _ name: String, beat: Int64, intervalMilliseconds: Int64, at now: MonotonicTime, _ output: inout [Verdict]
  ) {
    // This includes nodes that are down: a node may hang while its key still exists, and lists repeat its last beat.
    if let known = nodes[name], known.beat == beat { return }
    var node =
      nodes[name]
      ?? Node(state: .down, heardAt: now, since: now, intervalMilliseconds: intervalMilliseconds, beat: beat)
    node.heardAt = now
    node.intervalMilliseconds = min(max(1, intervalMilliseconds), Self.maxIntervalMilliseconds)
    node.beat = beat
    nodes[name] = node
    change(name, to: .up, at: now, &output)
  }

  /// The node's key was deleted.
  package mutating func gone(_ name: String, at now: MonotonicTime, _ output: inout [Verdict]) {
    guard nodes[name] != nil else { return }
    change(name, to: .down, at: now, &output)
  }

  /// The store has become unavailable or available. Beats that could not be received do not count as missing.
  package mutating func setBlind(_ isBlind: Bool, at now: MonotonicTime) {
    guard self.isBlind != isBlind else { return }
    self.isBlind = isBlind
    guard !isBlind else { return }
    for name in nodes.keys where nodes[name]!.state != .down { nodes[name]!.heardAt = max(now, nodes[name]!.heardAt) }
  }

  package mutating func tick(at now: MonotonicTime, _ output: inout [Verdict]) {
    guard !isBlind else { return }
    for (name, node) in nodes.sorted(by: { $0.key < $1.key }) {
      let silence = now.milliseconds - node.heardAt.milliseconds
      if node.state == .down {
        if now.milliseconds - node.since.milliseconds >= memoryMilliseconds { nodes[name] = nil }
      } else if silence >= Self.missingBeatsOfDown * node.intervalMilliseconds + tickMilliseconds {
        change(name, to: .down, at: now, &output)
      } else if silence >= node.intervalMilliseconds + tickMilliseconds {
        change(name, to: .late, at: now, &output)
      }
    }
    let down = nodes.filter { $0.value.state == .down }
    guard down.count > Self.maxDownNodes else { return }
    let oldest = down.sorted { $0.value.since < $1.value.since }.prefix(down.count - Self.maxDownNodes)
    for (name, _) in oldest { nodes[name] = nil }
  }

  private mutating func change(
    _ name: String, to state: NodeState, at now: MonotonicTime, _ output: inout [Verdict]
  ) {
    guard nodes[name]!.state != state else { return }
    nodes[name]!.state = state
    nodes[name]!.since = now
    output.append(Verdict(name: name, state: state))
  }
}

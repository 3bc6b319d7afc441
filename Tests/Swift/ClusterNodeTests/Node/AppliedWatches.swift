import ClusterNode
import Keyspace
import NIOCore
import Primitives
import StateMachine

/// The applied state with its watches, without log and threads: events are published as soon as commands are applied.
/// Tests of watches use it to decide when an event loop runs.
final class AppliedWatches {
  private let applied = AppliedState(StateMachine())

  var counters: WatchCounters { applied.withLock { $0.watches.counters } }
  var revision: Int64 { applied.withLock { $0.machine.keyspace.revision } }

  func openWatchSession(on eventLoop: any EventLoop, sink: any WatchSink) -> any WatchSession {
    applied.openWatchSession(on: eventLoop, sink: sink)
  }

  /// Applies commands as one batch, publishes its events and returns the revision.
  @discardableResult
  func apply(_ commands: [Command]) -> Int64 {
    applied.withLock { contents in
      let events = Self.apply(commands, to: &contents)
      contents.watches.publish(
        events, revision: contents.machine.keyspace.revision,
        compactRevision: contents.machine.keyspace.compactRevision)
      return contents.machine.keyspace.revision
    }
  }

  /// Applies commands without publishing their events, like the installation of a snapshot from another member.
  func applyUnpublished(_ commands: [Command]) {
    applied.withLock { contents in
      let revision = contents.machine.keyspace.revision
      _ = Self.apply(commands, to: &contents)
      contents.watches.skipped(after: revision)
    }
  }

  private static func apply(_ commands: [Command], to contents: inout AppliedState.Contents) -> [KeyspaceEvent] {
    var results: [CommandResult] = []
    var events: [KeyspaceEvent] = []
    contents.machine.bringPrevious(of: contents.watches.keysWithPrevious)
    contents.machine.apply(
      CommandBatch(clock: contents.machine.clock, commands: commands), index: contents.machine.appliedIndex + 1,
      term: 1, results: &results, events: &events)
    return events
  }
}

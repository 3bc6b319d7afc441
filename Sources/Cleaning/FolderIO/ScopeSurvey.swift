import FolderCore
import Glibc
import Primitives
import References
import SystemCalls
import TextFormats

/// What the files of one cache of Bazel or Nix name, and when each was last needed, by the times of the files.
struct ScopeSurvey: Sendable {
  private struct Action {
    /// The latest times of the action, of its archive, and of all that need it.
    var times: FileTimes
    /// The change time of the content that was read.
    let changedAt: Int64
  }

  private(set) var graph = ReferenceGraph()
  /// The actions that have to go for lack of a file, with that file.
  private(set) var ended: [Bytes: Bytes] = [:]
  /// False in a folder that only has one of the names.
  private(set) var hasActions = false
  private let scope: ReferenceScope
  private let files: ActionFiles
  private var actions: [Bytes: Action] = [:]
  private var missing = MissingFiles()
  private var listingFailure: String?

  init(of scope: ReferenceScope, in files: ActionFiles) {
    self.scope = scope
    self.files = files
  }

  /// Why it is unknown whether an action names this file; nil if that is known.
  func doubt(about key: Bytes) -> String? { listingFailure ?? graph.doubt(about: key) }

  /// The times of a file together with those of all that need it.
  func times(of key: Bytes, own: FileTimes) -> FileTimes {
    if let action = actions[key] { return own.joined(with: action.times) }
    return timesOfReferrers(of: key).map(own.joined) ?? own
  }

  private func timesOfReferrers(of key: Bytes) -> FileTimes? {
    let all = graph.directReferrers(of: key).compactMap { actions[$0]?.times }
    return all.first.map { first in all.reduce(first) { $0.joined(with: $1) }.justAfter }
  }

  /// Reads the actions that are new or have changed, unless they are skipped.
  mutating func update(skipping isSkipped: (FolderEntry) -> Bool) {
    let files = files
    let hasBlobFolder = files.presence(at: scope.blobFolder.array) != .absent
    // ccache has the keys of Bazel's results too, and a server may keep the outputs in another place.
    guard hasBlobFolder || scope.kind == .nix else { return }
    let folder = scope.actionFolder.array
    // A read from before the archives were moved away has not missed them.
    let lackingSince = hasBlobFolder ? .min : (try? files.root.status(folder).times.modified) ?? .max
    listingFailure = files.linkedResults(in: scope)
    // They may have gone since. The others fail again.
    for key in graph.unreadable[scope, default: [:]].keys { graph.remove(key) }
    do {
      try files.forEachAction(in: folder) { key, status in
        hasActions = true
        let entry = files.root.entry(key.array, status)
        guard actions[key]?.changedAt != entry.times.changed, !isSkipped(entry) else { return }
        let showsClientsRead = entry.times.isReadSinceChange && status.canBeReadWithoutTrace
        read(key, entry.times, wasReadByClient: showsClientsRead && entry.times.accessed >= lackingSince)
      }
    } catch {
      if !error.isAbsence { listingFailure = "\(files.root.shown(folder)) cannot be read: \(error)" }
    }
    if listingFailure != nil { hasActions = true }
    if scope.kind == .nix { passTimesToClosures() }
    findEnded()
  }

  private mutating func read(_ key: Bytes, _ own: FileTimes, wasReadByClient: Bool) {
    var reading = files.read(key).reading
    if case .useless(let reason) = reading { reading = .failed("\(key) cannot be read: \(reason)") }
    graph.take(reading, of: key, alsoNaming: NixKey(key).map { [$0.listing] } ?? [])
    missing.note(key, lacks: nil)
    if case .failed = reading { return }
    let archive = graph.archive(of: key).flatMap(files.path).flatMap { try? files.root.status($0) }
    let times = archive.map { own.joined(with: files.root.times(of: $0)) } ?? own
    actions[key] = Action(times: times, changedAt: own.changed)
    guard wasReadByClient, case .found(_, _, let blobs) = reading else { return }
    guard let absent = blobs.first(where: { files.presence(of: $0) == .absent }) else { return }
    missing.note(key, lacks: absent)
    missing.noteRead(of: key, at: own.accessed)
  }

  private mutating func passTimesToClosures() {
    for key in graph.orderOfDeletion(Array(actions.keys)) {
      guard let own = actions[key]?.times, let inherited = timesOfReferrers(of: key) else { continue }
      // A path's own archive goes before its references.
      actions[key]?.times = own.joined(with: inherited.justAfter)
    }
  }

  private mutating func findEnded() {
    ended = [:]
    let now = wallMilliseconds()
    for action in missing.byAction.keys where ended[action] == nil {
      guard let file = missing.file(ending: action, at: now) else { continue }
      for key in graph.orderOfDeletion([action]) { ended[key] = file }
    }
  }
}

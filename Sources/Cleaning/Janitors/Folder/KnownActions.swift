import FolderCore
import FolderIO
import HostSupport
import Primitives
import References
import SystemCalls
import Wire

/// What a janitor has read in the results of Bazel and the narinfo files of its folder. It needs no store.
///
/// It reads a file only when a decision depends on it, and not all of them at each start. A read sets the access time of
/// another user's file, and under `relatime` that hides the reads of the next day.
final class KnownActions {
  /// Clients choose the prefixes.
  private static let maxScopes = 10_000

  /// The kinds that count under the present policy.
  let kinds: Set<ActionKind>
  let files: ActionFiles
  private(set) var graph = ReferenceGraph()
  var missing = MissingFiles()
  /// The actions that have to be read before the graph is asked.
  private(set) var changed: Set<Bytes> = []
  /// Actions that were read for the graph alone, and of whose trees the store may know less.
  var withNewTrees: Set<Bytes> = []
  /// Whether the graph and `changed` have all actions of the folder.
  var isComplete = false
  /// The scopes in which a link has stood in the place of a folder.
  var linkedScopes: Set<ReferenceScope> = []
  /// The hashes of the actions that the graph has from the store. Nobody has looked for their files.
  private var onlyStored: Set<Int> = []
  /// The hashes of the actions of which the last ranking has found no references.
  var withoutReferences: Set<Int> = []
  /// For each action of which not all is known: a tree that is still to be read, or a file behind a link.
  private var uncertain: [Bytes: Bytes] = [:]
  /// A server may keep Bazel's outputs in another place than its results. In these scopes it does not.
  private var scopesWithBlobs: Set<ReferenceScope> = []

  init(_ kinds: Set<ActionKind>, in root: FolderRoot, _ layout: JanitorLayout) {
    self.kinds = kinds
    files = ActionFiles(root, unzip: ActionWalk.gunzip) { try? layout.path(of: $0) }
  }

  func isAction(_ key: Bytes) -> Bool {
    if case .action(let kind)? = ReferenceRole(key) { kinds.contains(kind) } else { false }
  }

  /// Whether this is an action, or may be a tree that one names.
  func mayBeRead(_ key: Bytes) -> Bool { ReferenceRole(key).map { kinds.contains($0.kind) } == true }

  /// Whether an action of this folder may refer to the key.
  func mayBeNeeded(_ key: Bytes) -> Bool {
    ReferenceRole(key).map { $0.mayBeNeeded && kinds.contains($0.kind) } == true
  }

  // MARK: News

  /// Takes any file that was written or found.
  func noteArrival(of key: Bytes) {
    if isAction(key) {
      changed.insert(key)
      missing.note(key, lacks: nil)
    } else if !missing.byAction.isEmpty || !uncertain.isEmpty {
      changed.formUnion(graph.directReferrers(of: key).filter { missing.byAction[$0] == key || uncertain[$0] == key })
    }
  }

  /// Takes a file that has gone unseen. `stored` are its referrers in the store.
  func noteAbsence(of key: Bytes, stored: [Bytes] = []) {
    if files.presence(of: key) == .absent { for referrer in stored { noteKept(referrer) } }
    noteScope(ofBlob: key)
    changed.formUnion(graph.directReferrers(of: key).filter { missing.byAction[$0] == nil && uncertain[$0] == nil })
  }

  /// `mayHaveLostFiles`: something has left the folder, and no scan has found out what.
  func noteClientsRead(of action: Bytes, mayHaveLostFiles: Bool) {
    let isKnown = hasRead(action) && uncertain[action] == nil && !mayHaveLostFiles
    if !isKnown { changed.insert(action) }
    guard changed.contains(action) || missing.byAction[action] != nil else { return }
    missing.noteRead(of: action, at: monotonicMilliseconds())
  }

  /// Takes any file that has gone.
  func forget(_ key: Bytes) {
    guard !graph.isEmpty || !changed.isEmpty, isAction(key) else { return }
    graph.remove(key)
    onlyStored.remove(key.hashValue)
    missing.note(key, lacks: nil)
    uncertain[key] = nil
    changed.remove(key)
  }

  // MARK: Reading

  private func hasRead(_ action: Bytes) -> Bool { graph.has(action) && !onlyStored.contains(action.hashValue) }

  /// Takes what the store knows of an action, so that its file need not be read.
  func take(stored action: ActionPart) {
    let archive = action.refs.first { ReferenceRole($0) == .blob(.nix) }
    graph.add(action.key, naming: action.refs, archive: archive)
    onlyStored.insert(action.key.hashValue)
  }

  @discardableResult
  func read(_ action: Bytes) -> ActionReading {
    let (reading, unreadTree) = files.read(action)
    // A set keeps the memory of its largest size.
    if changed.remove(action) != nil, changed.isEmpty { changed = [] }
    graph.take(reading, of: action)
    onlyStored.remove(action.hashValue)
    var absent: Bytes?
    var unknown: Bytes?
    if case .found(_, _, let blobs) = reading {
      for blob in blobs where absent == nil {
        switch presence(ofBlob: blob) {
        case .present: break
        case .absent: absent = blob
        case .unknown: unknown = blob
        }
      }
      if absent == nil, unknown == nil, let blob = blobs.first { noteScope(ofBlob: blob) }
    }
    if let scope = unknown.flatMap(ReferenceScope.init), files.isLink(scope.blobFolder.array) {
      linkedScopes.insert(scope)
    }
    missing.note(action, lacks: absent)
    uncertain[action] = unreadTree ?? unknown
    return reading
  }

  /// A link or a mount may bring all missing files at once, without an event for any of them.
  func checkMissingFiles() {
    guard changed.isEmpty, let (action, file) = missing.byAction.first else { return }
    switch files.presence(of: file) {
    case .absent: break
    case .present: changed.insert(action)
    case .unknown: changed.formUnion(missing.byAction.keys)
    }
  }

  func readChanged(atMost count: Int = .max) {
    for action in Array(changed.prefix(count)) {
      let wereTreesKnown = hasRead(action) && uncertain[action] == nil
      guard case .found(_, let parts, _) = read(action), !parts.isEmpty, !wereTreesKnown else { continue }
      withNewTrees.insert(action)
    }
  }

  /// Takes any file that stays. If it is an action, the graph has to have it.
  func noteKept(_ key: Bytes) { if isAction(key), !hasRead(key) { changed.insert(key) } }

  private func presence(ofBlob key: Bytes) -> ActionFiles.Presence {
    let presence = files.presence(of: key)
    guard presence == .absent, let scope = ReferenceScope(key), scope.kind == .bazel else { return presence }
    let hasFolder = files.path(key).map { files.presence(at: $0.parentPath) } == .present
    return hasFolder || scopesWithBlobs.contains(scope) ? .absent : .unknown
  }

  private func noteScope(ofBlob key: Bytes) {
    guard scopesWithBlobs.count < Self.maxScopes, let scope = ReferenceScope(key) else { return }
    scopesWithBlobs.insert(scope)
  }
}

extension ActionWalk {
  package static let gunzip: Unzip = { CompressedMessage.unzipped($0, limit: maxMessageBytes) }
}

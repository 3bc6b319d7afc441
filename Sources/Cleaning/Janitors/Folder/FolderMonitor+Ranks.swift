import DeliveryCore
import FolderIO
import HostSupport
import JanitorCore
import Primitives
import References
import SidecarCore

/// Ranks the files of Bazel and Nix for a plan or a preview.
extension FolderMonitor {
  private static let actionsPerQuestion = 256

  /// `forEachFile` names each entry, its own last use, and whether it is known to be pinned.
  func ranks(of forEachFile: ((Bytes, Int64, Bool) -> Void) -> Void) -> ReferenceRanks {
    // Before the end of the first scan, the deletions need that read anyway.
    if result == nil, !actions.isComplete { readAllActions() }
    actions.readChanged()
    let rules = host?.link.rules()
    var files = ReferenceRanks.Files()
    var unknown: [Bytes] = []
    forEachFile { key, use, isPinned in
      files.add(key, usedAt: use, isPinned: isPinned || rules?.isPinned(key) == true)
      if !actions.graph.has(key), actions.isAction(key) { unknown.append(key) }
    }
    learnReferences(of: unknown.filter { !actions.withoutReferences.contains($0.hashValue) })
    actions.withoutReferences = Set(unknown.filter { !actions.graph.has($0) }.map(\.hashValue))
    return ReferenceRanks(of: files, in: actions.graph)
  }

  /// The store is asked first, because a read sets the access time of another user's file.
  private func learnReferences(of keys: [Bytes]) {
    var asksStore = !space.status.isCutOff && space.status.slowStore.isOver
    let patience = isShort ? StoreContact.briefMilliseconds : StoreContact.longMilliseconds
    for part in keys.parts(of: Self.actionsPerQuestion) {
      if asksStore {
        // The files have the same answer, whatever keeps the store from giving it.
        let question = index.send(.storedReferences(Array(part)))
        let stored = try? index.answer(to: question, withinMilliseconds: patience).references
        asksStore = stored != nil
        for action in stored ?? [] { actions.take(stored: action) }
      }
      for key in part where !actions.graph.has(key) { actions.read(key) }
      // The kernel's queue must not overflow meanwhile.
      folder.tracker?.catchUp()
    }
  }
}

import Keyspace
import Primitives

/// What entries refer to. With `refs=bazel` or `nix`, the references of an action are read from the cache after its
/// registration. Until then, the key `StoreLayout.unreadAction` says that they are unknown.
extension EntryPlanner {
  /// The keys that record at each referenced entry that `entry` refers to it. They are written before the record of
  /// `entry`.
  func referring(_ entry: EntryName, to refs: [Bytes]) -> [Operation] {
    if refs.isEmpty { return [] }
    return Set(refs).subtracting([entry.key]).sorted().map { ref in
      .put(PutRequest(layout.referrer(entry.key, of: EntryName(cache: entry.cache, key: ref)), Bytes()))
    }
  }

  /// Deletes the keys of the references that an entry gives up, together with the write of its record. Those that do not fit
  /// into one transaction go with the entries that they lead to.
  func dropping(from stored: StoredEntry, keeping refs: [Bytes]) -> [Operation] {
    guard let former = stored.record?.refs, !former.isEmpty, former != refs else { return [] }
    let entry = stored.entry
    return Set(former).subtracting(refs + [entry.key]).sorted().prefix(Limits.maxStoreOperations).map { ref in
      .delete(DeleteRequest(.single(layout.referrer(entry.key, of: EntryName(cache: entry.cache, key: ref)))))
    }
  }

  /// Whether the references of this entry must be read: it is an action that was written, or that has never been read.
  /// `after` is its new record.
  func mustRead(
    _ entry: EntryName, _ after: EntryRecord, _ registration: EntryRegistration, isWritten: Bool
  ) -> Bool {
    registration.refs == nil && (isWritten || after.refs.isEmpty) && policy.refs.isAction(entry.key)
  }

  /// How long a new entry counts as unused.
  func idleMilliseconds(of entry: EntryName, _ registration: EntryRegistration) -> Int64 {
    registration.idleMilliseconds.map { policy.countedIdleMilliseconds($0, ofAdopted: entry.key) } ?? 0
  }

  /// The references of an action have been read. Its lease stays as it is. The change fails if the action was written
  /// again since: `unreadRevision` is that of its key `unreadAction` before the reading. The key stays until `planRead`:
  /// before that, the blobs have to be looked for. From now on, a blob that is deleted takes the action with it; one that
  /// was deleted earlier is absent.
  package func planReferences(
    _ refs: [Bytes], _ stored: StoredEntry, _ record: EntryRecord, unreadRevision: Int64
  ) -> EntryChange {
    var after = record
    after.refs = refs
    var change = unchanged(stored, unreadRevision: unreadRevision)
    if after != record {
      change.after = after
      change.operations.append(stored.writing(after, layout))
      change.operations += dropping(from: stored, keeping: refs)
      change.preparation = referring(stored.entry, to: refs)
    }
    return change
  }

  /// Nothing remains to be read of this entry, for example because it is gone.
  package func planRead(_ stored: StoredEntry, unreadRevision: Int64) -> EntryChange {
    var change = unchanged(stored, unreadRevision: unreadRevision)
    change.operations = [.delete(DeleteRequest(.single(layout.unreadAction(stored.entry))))]
    return change
  }

  /// The conditions of both, without operations.
  private func unchanged(_ stored: StoredEntry, unreadRevision: Int64) -> EntryChange {
    EntryChange(
      entry: stored.entry, before: stored.record, after: stored.record,
      comparisons: [
        .isAt(layout.record(stored.entry), revision: stored.recordRevision),
        .isAt(layout.unreadAction(stored.entry), revision: unreadRevision),
      ], operations: [])
  }

  /// An action that was registered under another rule for `refs`, and has not been read; nil for any other entry.
  package func planUnread(_ entry: EntryName, _ record: EntryRecord, recordRevision: Int64) -> EntryChange? {
    guard record.state == .live, mustRead(entry, record, EntryRegistration(), isWritten: false) else { return nil }
    return EntryChange(
      entry: entry, before: record, after: record,
      comparisons: [.isAt(layout.record(entry), revision: recordRevision)],
      operations: [.put(PutRequest(layout.unreadAction(entry), Bytes()))])
  }
}

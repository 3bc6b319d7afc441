import DeliveryCore
import FolderCore
import FolderIO
import HostSupport
import JanitorCore
import Primitives
import SidecarCore

/// Finds out whether the janitor's directory is the cache's. Until this is known, events wait without an answer, so
/// that no eviction is lost. They continue as soon as a file of the cache is found.
extension Janitor {
  private static let reminderMilliseconds: Int64 = 3_600_000

  package func proofNeed(at now: Int64) -> ProofNeed {
    if evidence.fits(at: now) { return .none }
    if open.isEmpty { return .whenConvenient }
    return evidence.state == .misses ? .withEachReport : .atOnce
  }

  /// An entry whose file exists after all. The disk may have been mounted, or the cache restored.
  private var openEntryWithFile: Bytes? {
    for case .eviction(let event) in open.values where hasFile(event.entry.key) { return event.entry.key }
    return nil
  }

  /// Among several roots, a sample of the live entries may have only those of the others.
  private var walkedEntryWithFile: Bytes? {
    monitor.space.status.registeredKey.flatMap { hasFile($0) ? $0 : nil }
  }

  private func hasFile(_ key: Bytes) -> Bool {
    guard let status = try? folder.root.status(layout.path(of: key)) else { return false }
    return folder.rules.knowsTools || (folder.rules.hasDirectories ? status.isFolder : status.isFile)
  }

  package mutating func makeReport(_ reply: inout JanitorReply, at now: Int64) -> JanitorReport? {
    if followRoot() == nil, let key = openEntryWithFile { noteProof(key, &reply, now) }
    if !evidence.fits(at: now), let key = walkedEntryWithFile { noteProof(key, &reply, now) }
    if !open.isEmpty, evidence.fits(at: now) { reconsider(&reply, now) }
    if evidence.state == .misses, explanations.isOver(Self.reminderMilliseconds, at: now) { explain(now) }
    var told = JanitorReport(cache: options.cache, root: folder.root.path, layout: layout.description)
    told.found = Int64(totals.found)
    told.absent = Int64(totals.absent)
    told.waiting = Int64(open.count)
    told.undeletable = monitor.status.undeletableCount
    told.fits = evidence.verdictOnRoot
    told.disk = disk
    told.isAboveHardMark = monitor.space.status.isAboveHardMark
    told.duty = monitor.space.status.duty
    return told
  }

  /// Checks whether any of these live entries has its file.
  package mutating func look(for keys: [Bytes], _ reply: inout JanitorReply, at now: Int64) {
    missingKey = keys.first
    if let found = keys.first(where: hasFile) ?? walkedEntryWithFile {
      noteProof(found, &reply, now)
      reconsider(&reply, now)
    } else if evidence.foundNothing(ofLiving: keys.count, evictionsWait: !open.isEmpty) {
      explain(now)
    }
  }

  /// Records that the file of an evicted entry existed.
  mutating func noteFound(_ key: Bytes, _ reply: inout JanitorReply, _ now: Int64) {
    totals.found += 1
    noteProof(key, &reply, now)
  }

  mutating func noteProof(_ key: Bytes, _ reply: inout JanitorReply, _ now: Int64) {
    guard evidence.foundFile(at: now), !options.isDryRun else { return }
    report("a file of this cache is found again (\(key)); \(open.count) evictions go on")
    explanations = Interval()
    reply.requestParkedEvents()
  }

  private mutating func explain(_ now: Int64) {
    explanations.begin(at: now)
    report(misplacement)
  }

  /// Says where a file should be, and names one that exists.
  package var misplacement: String {
    var text = "no file of this cache is where --root '\(folder.root.path)' and --layout '\(layout)' lead"
    if let key = exampleOfAbsence, let path = try? layout.path(of: key) {
      text += ": the entry \(key) should be \(folder.root.shown(path))"
    }
    let walk = FolderWalk(folder.root, folder.rules)
    walk.sortedAfter = []
    let blob = walk.first { $0.protection == nil && !ProgramFiles.all.contains($0.path) }
    text += blob.map { "; a file that is there: \(folder.root.shown($0.path))" } ?? "; the folder is empty"
    return text + ". Nothing is acknowledged until one is found: correct the flags, or mount the disk. If somebody has "
      + "emptied the cache, start the janitor once with --emptied"
  }

  private var exampleOfAbsence: Bytes? {
    switch open.min(by: { $0.key < $1.key })?.value {
    case .eviction(let event): event.entry.key
    case .cancel(_, let entry): entry.key
    case nil: missingKey
    }
  }
}

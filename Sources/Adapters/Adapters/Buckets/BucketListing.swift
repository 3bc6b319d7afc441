import AdapterCore
import FolderCore
import HostSupport
import Janitors
import Primitives

/// Reads the objects of a bucket page by page, and turns them into batches of registrations. Stores do not record reads, so
/// an old object may be in daily use. All count as used now, unless the user lets the last write count.
package struct BucketListing: ImportFeed {
  private let client: BucketClient
  private var layout: JanitorLayout
  private let rules: FolderRules
  private var after: Bytes?
  private var continuation: String?
  private var isAtEnd = false
  private var objects: ArraySlice<StoredObject> = []
  package private(set) var skipped = SkippedFiles()
  package private(set) var matchedPatterns: Set<String> = []

  /// - Parameter after: the object after which to begin; nil for all. It need not exist any more.
  package init(_ client: BucketClient, _ rules: FolderRules, after: Bytes?) throws(JanitorError) {
    (self.client, self.rules, self.after, layout) = (client, rules, after, try JanitorLayout(rules.settings.layout))
    layout.isForObjects = true
  }

  package mutating func next(maxFiles: Int, now: Int64) async throws -> ImportBatch? {
    var batch = ImportBatch()
    // Also ends with a page, so that the position is saved now and then where all objects are passed over.
    if objects.isEmpty { try await readPage() }
    while batch.files < maxFiles, let object = objects.popFirst() {
      batch.position = [object.key.array]
      let names = client.place.components(of: object.key)
      let key = layout.needsFileHeads ? nil : layout.key(of: names, head: { [] })
      let protection = key == nil ? nil : rules.protection(ofFile: FolderPath(names: names))
      let idle = rules.settings.ignoresTimes ? max(0, now - object.modifiedAtMilliseconds) : 0
      if let key, protection == nil {
        batch.add(key, sizeBytes: object.sizeBytes, idleMilliseconds: idle)
      } else {
        skipped.add(object.key.array, protection)
        matchedPatterns.formUnion(rules.exclusions(of: FolderPath(names: names), isFolder: false))
      }
    }
    return batch.position.isEmpty ? nil : batch
  }

  private mutating func readPage() async throws(BucketFailure) {
    while objects.isEmpty, !isAtEnd {
      let page = try await client.page(after: after, continuation: continuation)
      objects = page.objects[...]
      continuation = page.continuation
      isAtEnd = continuation == nil
    }
  }
}

import CacheToolsCore
import HostSupport
import Primitives
import TextFormats

/// Reads the objects of a bucket page by page, and turns them into batches of registrations. Stores do not record reads, so
/// an old object may be in daily use. All count as used now, unless the user lets the last write count.
package struct BucketListing: ImportFeed {
  private let client: BucketClient
  private var layout: JanitorLayout
  private let programFiles: ProgramFiles
  private let countsFromWrite: Bool
  private var after: Bytes?
  private var continuation: String?
  private var isAtEnd = false
  private var objects: ArraySlice<StoredObject> = []

  package private(set) var foreign = 0
  package private(set) var firstForeign: String?
  package private(set) var leftOut = 0
  package private(set) var firstLeftOut: String?
  package var passedOver: CacheWalk.PassedOver { CacheWalk.PassedOver() }

  /// - Parameter after: the object after which to begin; nil for all. It need not exist any more.
  package init(
    _ client: BucketClient, layout: JanitorLayout, programFiles: ProgramFiles, countsFromWrite: Bool, after: Bytes?
  ) {
    self.countsFromWrite = countsFromWrite
    self.client = client
    self.layout = layout
    self.layout.isForObjects = true
    self.programFiles = programFiles
    self.after = after
  }

  package mutating func next(maxFiles: Int, now: Int64) async throws -> ImportSource.Batch? {
    var batch = ImportSource.Batch()
    var writer = JSONWriter(reserving: maxFiles * 128)
    // Also ends with a page, so that the position is saved now and then where all objects are passed over.
    if objects.isEmpty { try await readPage() }
    while batch.files < maxFiles, let object = objects.popFirst() {
      batch.position = [object.key.array]
      guard let key = key(of: object) else { continue }
      let idle = countsFromWrite ? max(0, now - object.modifiedAtMilliseconds) : 0
      writer.object { writer in
        writer.key(key)
        writer.member("size", object.sizeBytes)
        writer.member("idle", secondsOfMilliseconds: idle)
      }
      writer.endLine()
      batch.lines.append((key, writer.bytes.count))
      batch.idleMilliseconds.append(idle)
      batch.files += 1
      batch.bytes += object.sizeBytes
    }
    batch.body = writer.bytes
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

  private mutating func key(of object: StoredObject) -> Bytes? {
    let components = client.place.components(of: object.key)
    guard !layout.needsFileHeads, let key = layout.key(of: components, head: { [] }) else {
      foreign += 1
      if firstForeign == nil { firstForeign = object.key.string }
      return nil
    }
    guard !programFiles.leavesOut(components) else {
      leftOut += 1
      if firstLeftOut == nil { firstLeftOut = object.key.string }
      return nil
    }
    return key
  }
}

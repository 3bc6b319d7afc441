import AdapterCore
import HostSupport
import NIOCore
import PKI
import Primitives
import TextFormats
import Wire

/// The operations on objects.
extension BucketClient {
  /// A page of the objects below the cache's prefix.
  package func page(after: Bytes? = nil, continuation: String? = nil) async throws(BucketFailure) -> ObjectPage {
    try await listing(after: after, continuation: continuation).page
  }

  private func listing(
    after: Bytes?, continuation: String? = nil
  ) async throws(BucketFailure) -> (page: ObjectPage, clockAhead: ClockOffset?) {
    let request = ObjectPage.request(prefix: Bytes(place.prefix), after: after, continuation: continuation)
    let sentAt = wallMilliseconds()
    let answer = try await send(request)
    do throws(BucketFault) {
      return (try ObjectPage(parsing: Array(answer.body.readableBytesView)), ClockOffset(answer, sentAt: sentAt))
    } catch {
      throw .fault(error)
    }
  }

  /// 0 if the store does not tell: the listing needs a right of its own, and not every store has it.
  func unfinishedUploads(begunBefore time: Int64) async throws(BucketFailure) -> Int64 {
    do throws(BucketFailure) {
      let answer = try await send(UnfinishedUploads.request(prefix: place.prefix))
      // MinIO lists the uploads of all its buckets, and removes them itself after a day.
      if answer.header("server")?.hasPrefix("MinIO") == true { return 0 }
      return Int64(UnfinishedUploads.count(parsing: Array(answer.body.readableBytesView), begunBefore: time) ?? 0)
    } catch {
      guard case .refused = error else { throw error }
      return 0
    }
  }

  /// Asks once for an object that does not exist. Returns whether the store has answered, even with a refusal.
  @discardableResult
  func probe() async -> Bool {
    do throws(BucketFailure) {
      _ = try await send(StoreRequest("GET", key: Bytes(place.prefix + RemoteBlobs.probeName)), maxTries: 1)
      return true
    } catch {
      if case .refused(let refusal) = error { return !refusal.isTemporary }
      return false
    }
  }

  /// A part of an object; nil if the object does not exist.
  func get(_ key: Bytes, range: Range<Int64>) async throws(BucketFailure) -> ByteBuffer? {
    var request = StoreRequest("GET", key: key)
    request.headers = [.init("range", "bytes=\(range.lowerBound)-\(range.upperBound - 1)")]
    guard let answer = try await find(request) else { return nil }
    guard answer.body.readableBytes == range.count else {
      throw .fault(.answer("\(key): the store sends \(answer.body.readableBytes) bytes instead of \(range.count)"))
    }
    return answer.body
  }

  /// Nil if the object does not exist.
  package func head(_ key: Bytes) async throws(BucketFailure) -> StoredObject? { try await look(at: key).object }

  private func look(
    at key: Bytes
  ) async throws(BucketFailure) -> (object: StoredObject?, clockAhead: ClockOffset?) {
    let sentAt = wallMilliseconds()
    guard let answer = try await find(StoreRequest("HEAD", key: key)) else { return (nil, nil) }
    guard let modified = answer.header("last-modified").flatMap({ TimestampText.milliseconds(inAnyZone: $0) }) else {
      throw .fault(.answer("the store does not say when \(key) was written"))
    }
    let object = StoredObject(
      key: key, sizeBytes: answer.header("content-length").flatMap { Int64($0) } ?? 0, modifiedAtMilliseconds: modified,
      tag: answer.header("etag") ?? "")
    return (object, ClockOffset(answer, sentAt: sentAt))
  }

  /// The object's content; nil if it does not exist.
  package func get(_ key: Bytes) async throws(BucketFailure) -> ByteBuffer? {
    try await find(StoreRequest("GET", key: key))?.body
  }

  package func put(_ key: Bytes, _ content: [UInt8]) async throws(BucketFailure) {
    var request = StoreRequest("PUT", key: key)
    request.body = content
    _ = try await send(request)
  }

  private func find(
    _ request: StoreRequest, maxTries: Int? = nil
  ) async throws(BucketFailure) -> WebAnswer? {
    do throws(BucketFailure) {
      return try await send(request, maxTries: maxTries)
    } catch {
      if case .refused(let refusal) = error, refusal.status == 404, refusal.code != "NoSuchBucket" { return nil }
      throw error
    }
  }

  /// Deletes up to 1,000 objects. On Amazon's servers, only those that are unchanged since they were looked at. A
  /// deletion that fails is not repeated here: by then the objects must be looked at again.
  package func delete(
    _ objects: [StoredObject]
  ) async throws(BucketFailure) -> [Bytes: ObjectDeletion.Outcome] {
    let named = objects.filter { ObjectDeletion.canName($0.key) }
    var outcomes: [Bytes: ObjectDeletion.Outcome] = [:]
    do throws(BucketFailure) {
      if !named.isEmpty { outcomes = try await deleteTogether(named) }
    } catch {
      // Not every store has DeleteObjects.
      guard case .refused(let refusal) = error, refusal.status == 501 || refusal.code == "NotImplemented" else {
        throw error
      }
    }
    for object in objects where outcomes[object.key] == nil { outcomes[object.key] = try await delete(object) }
    return outcomes
  }

  private func deleteTogether(_ objects: [StoredObject]) async throws(BucketFailure) -> [Bytes: ObjectDeletion.Outcome]
  {
    let request = ObjectDeletion.request(objects, onlyUnchanged: address.isAmazon) {
      Base64.padded(Bytes(MD5.digest(of: $0)))
    }
    let answer = try await send(request, maxTries: 1)
    do throws(BucketFault) {
      return try ObjectDeletion.outcomes(of: objects, parsing: Array(answer.body.readableBytesView))
    } catch {
      throw .fault(error)
    }
  }

  private func delete(_ object: StoredObject) async throws(BucketFailure) -> ObjectDeletion.Outcome {
    var request = StoreRequest("DELETE", key: object.key)
    if address.isAmazon, !object.tag.isEmpty { request.headers = [.init("if-match", object.tag)] }
    do throws(BucketFailure) {
      return try await find(request, maxTries: 1)?.header("x-amz-delete-marker") == "true" ? .hidden : .deleted
    } catch {
      if case .refused(let refusal) = error, refusal.status == 412 || refusal.status == 409 { return .changed }
      if case .refused(let refusal) = error, !refusal.isTemporary { return .refused(refusal.description) }
      throw error
    }
  }

  /// Looks at many objects. Those that are in neither result do not exist.
  func survey(_ keys: [Bytes]) async throws(BucketFailure) -> ObjectLook {
    var survey = ObjectSurvey(keys)
    var (offset, isUsable): (ClockOffset?, Bool) = (nil, false)
    var refused: [Bytes: String] = [:]
    while let step = survey.next() {
      switch step {
      case .list(let after):
        let (page, clockAhead) = try await listing(after: after)
        survey.take(page)
        (offset, isUsable) = (clockAhead ?? offset, true)
      case .ask(let keys):
        for head in await look(at: keys) {
          switch head.answer {
          case .success(let (object, clockAhead)):
            if let object { survey.take(object) }
            (offset, isUsable) = (clockAhead ?? offset, true)
          case .failure(.refused(let refusal)) where !refusal.isTemporary: refused[head.key] = refusal.description
          case .failure(let failure): throw failure
          }
        }
        // An answer to HEAD gives no reason. A listing tells whether the whole bucket is refused, and why.
        if !isUsable { _ = try await listing(after: nil) }
        isUsable = true
      }
    }
    return ObjectLook(found: survey.found, refused: refused, clockAheadMilliseconds: offset?.aheadMilliseconds ?? 0)
  }

  private struct Head: Sendable {
    var key: Bytes
    var answer: Result<(object: StoredObject?, clockAhead: ClockOffset?), BucketFailure>
  }

  private func head(of key: Bytes) async -> Head {
    do throws(BucketFailure) { return Head(key: key, answer: .success(try await look(at: key))) } catch {
      return Head(key: key, answer: .failure(error))
    }
  }

  /// Asks for all of them at once; the client's connections limit the requests under way.
  private func look(at keys: [Bytes]) async -> [Head] {
    await withTaskGroup(of: Head.self) { group in
      for key in keys { group.addTask { await self.head(of: key) } }
      var heads: [Head] = []
      for await head in group { heads.append(head) }
      return heads
    }
  }
}

/// How far the store's clock is ahead of this machine's. Answers state the time in whole seconds.
private struct ClockOffset: Sendable {
  private static let precisionMilliseconds: Int64 = 1_000

  /// 0 while the clocks may agree.
  let aheadMilliseconds: Int64

  init?(_ answer: WebAnswer, sentAt: Int64) {
    guard let date = answer.header("date").flatMap({ TimestampText.milliseconds(inAnyZone: $0) }) else { return nil }
    let least = date - wallMilliseconds()
    let most = date + Self.precisionMilliseconds - sentAt
    aheadMilliseconds = least > 0 ? least : min(most, 0)
  }
}

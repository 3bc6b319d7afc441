/// Where an import gets its registrations from: a folder or a bucket.
package protocol ImportFeed {
  /// The number of files that have no key in the layout, or whose key is too long.
  var foreign: Int { get }
  /// The first such file, for messages.
  var firstForeign: String? { get }
  /// The number of files that are not blobs but belong to the cache program, or that the user has excluded.
  var leftOut: Int { get }
  var firstLeftOut: String? { get }
  var passedOver: CacheWalk.PassedOver { get }

  /// Returns the next batch; nil at the end. `now` is in milliseconds since 1970.
  mutating func next(maxFiles: Int, now: Int64) async throws -> ImportSource.Batch?
}

extension ImportSource: ImportFeed {}

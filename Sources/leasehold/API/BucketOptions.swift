import ArgumentParser
import CacheSidecar
import CacheTools
import CacheToolsCore
import FoundationEssentials
import Primitives

/// The bucket of a cache, for commands that otherwise work on its directory.
struct BucketOptions: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      "Instead of --root: the S3 bucket with the cache, and the prefix of its objects.", valueName: "bucket[/prefix]"))
  var s3: String?
  @Option(
    help: ArgumentHelp(
      """
      The URL of the bucket's server (default: $AWS_ENDPOINT_URL_S3, $AWS_ENDPOINT_URL or Amazon's). Keys and region \
      come from AWS' variables and files.
      """, valueName: "url"))
  var endpoint: String?

  /// Nil if the cache is in a directory.
  func client(userAgent: String = OwnRequests.userAgent) throws -> BucketClient? {
    guard let s3 else { return nil }
    do throws(BucketFault) {
      return try BucketClient(
        try BucketPlace(s3), endpoint: endpoint, environment: ProcessInfo.processInfo.environment, userAgent: userAgent)
    } catch {
      throw CommandFailure(error.description, code: .usage)
    }
  }

  /// Checks that exactly one place is named.
  func validate(root: String?) throws {
    guard (root == nil) != (s3 == nil) else {
      throw ValidationError("name either the cache's directory with --root or its bucket with --s3")
    }
    if endpoint != nil, s3 == nil { throw ValidationError("--endpoint belongs to --s3") }
  }
}

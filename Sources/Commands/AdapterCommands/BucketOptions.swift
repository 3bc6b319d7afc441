import AdapterCore
import ArgumentParser
import CacheSidecar
import CommandSupport
import FoundationEssentials
import LeaseholdAdapters
import Primitives

/// The bucket of a cache, for commands that otherwise work on its directory.
struct BucketOptions: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      "The S3 bucket with the cache, and the prefix of its objects.", valueName: "bucket[/prefix]"))
  var s3: String?
  @Option(
    help: ArgumentHelp(
      """
      The URL of the bucket's server (default: $AWS_ENDPOINT_URL_S3, $AWS_ENDPOINT_URL or Amazon's). The \
      credentials and the region come from the usual AWS environment variables and config files.
      """, valueName: "url"))
  var endpoint: String?

  /// Nil if the cache is in a directory.
  func client(for purpose: BucketClient.Purpose = .upkeep) throws -> BucketClient? {
    try s3.map { text in try client(for: purpose) { () throws(BucketFault) in try BucketPlace(text) } }
  }

  /// The logs that `--access-log` names; nil without `--s3`.
  func logs(at text: String) throws -> BucketLogs? {
    guard let s3 else { return nil }
    let client = try client(for: .upkeep) { () throws(BucketFault) in
      try BucketPlace(text, flag: "--access-log", isFolder: false)
    }
    do throws(BucketFault) { return try BucketLogs(client, of: try BucketPlace(s3)) } catch {
      throw CommandFailure(error.description, code: .usage)
    }
  }

  private func client(for purpose: BucketClient.Purpose, at place: () throws(BucketFault) -> BucketPlace) throws
    -> BucketClient
  {
    do throws(BucketFault) {
      return try BucketClient(
        try place(), endpoint: endpoint, environment: ProcessInfo.processInfo.environment, for: purpose)
    } catch {
      throw CommandFailure(error.description, code: .usage)
    }
  }

  /// Checks that exactly one place is named.
  func validate(root: String?) throws {
    guard (root == nil) != (s3 == nil) else {
      throw ValidationError("name either the cache's directory with --root or its bucket with --s3")
    }
    if endpoint != nil, s3 == nil { throw ValidationError("--endpoint can only be used with --s3") }
  }
}

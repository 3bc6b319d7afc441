import AdapterCore
import ArgumentParser
import CacheSidecar
import CommandSupport
import FoundationEssentials
import Glibc
import LeaseholdAdapters
import LeaseholdNodeAccess
import LeaseholdServiceSupport
import LeaseholdSettings
import Logging
import NIOHTTP1
import Primitives
import TextFormats
import Wire

/// `leasehold ccache-storage`: ccache's storage helper. ccache can start it by itself, see `CcacheStart`.
package struct CcacheStorageCommand: AsyncParsableCommand {
  package static let configuration = CommandConfiguration(
    commandName: "ccache-storage", abstract: "Store ccache's results, and report each use.",
    discussion: """
      ccache 4.13 and later start this helper automatically for `CCACHE_REMOTE_STORAGE=leasehold:/FOLDER`, if the \
      link `ccache-storage-leasehold` to this program is on the PATH. The options below then follow the URL as \
      `@option=value`, for example `leasehold:/srv/cache @cache=ccache @umask=002`.
      If you start the helper yourself, point ccache to it with `CCACHE_REMOTE_STORAGE=crsh:/SOCKET`.
      """)

  @OptionGroup var connection: APIOptions
  @Option(help: "The cache's name at the sidecar (default: $LEASEHOLD_CACHE, or ccache).")
  var cache: String?
  @Option(help: "The cache's directory. Several machines may share it.")
  var root: String?
  @Option(help: "Store the blobs in this HTTP cache instead of a directory, for example http://HOST:8080/cache.")
  var url: String?
  @Option(help: "The bearer token for --url.")
  var bearerToken: String?
  @OptionGroup var bucket: BucketOptions
  @Option(help: "The Unix socket for ccache.")
  var socket: String
  @Option(help: "Exit after this long without a connection (0s: never).")
  var idleTimeout: String = "0s"
  @Option(help: "The umask for new files and folders. Use 002 for a directory that a group shares.")
  var umask: String?
  @Option(help: ArgumentHelp("Append messages to this file, and not to standard error.", valueName: "file"))
  var log: String?

  private static let defaultCache = "ccache"
  private static let maxWaitingReports = 100_000
  private static let maxReportAgeMilliseconds: Int64 = 3_600_000

  package init() {}

  package func run() async throws {
    Console.warnOfUnreadVariables()
    try await program().run()
  }

  /// Checks the options.
  func program() throws -> CcacheStorageProgram {
    let idleMilliseconds = try idleMilliseconds()
    let logger = try logger()
    return CcacheStorageProgram(
      socket: socket, store: try store(), reporter: try reporter(logger), idleMilliseconds: idleMilliseconds,
      logger: logger)
  }

  private func idleMilliseconds() throws -> Int64 {
    guard let time = DurationText.milliseconds(idleTimeout) else {
      throw CommandFailure("--idle-timeout '\(idleTimeout)' is not a valid duration (example: 10m)", code: .usage)
    }
    return time
  }

  private func logger() throws -> Logger {
    let outputs = [log.map { NodeSettings.Logging.Output.file($0) } ?? .standardError]
    return try ServiceLog(.info, NodeSettings.Logging(outputs: outputs, format: .console)).logger
  }

  private func store() throws -> any BlobStore {
    if let umask {
      guard let mask = mode_t(umask, radix: 8), mask <= 0o777 else {
        throw CommandFailure("--umask '\(umask)' is not a valid umask (example: 002)", code: .usage)
      }
      _ = Glibc.umask(mask)
    }
    switch (root, url, try bucket.client(for: .build)) {
    case (let root?, nil, nil):
      do throws(BlobStoreFailure) { return try FolderStore(root: root) } catch {
        throw CommandFailure("--root: \(error)")
      }
    case (nil, let url?, nil): return try Self.webStore(url, bearerToken: bearerToken)
    case (nil, nil, let client?): return BucketStore(client)
    default: throw CommandFailure("say where the blobs are kept: --root, --url or --s3", code: .usage)
    }
  }

  private static func webStore(_ text: String, bearerToken: String?) throws -> WebStore {
    guard let url = URL(string: text), let host = url.host(percentEncoded: false), !host.isEmpty,
      let scheme = url.scheme, ["http", "https"].contains(scheme)
    else { throw CommandFailure("--url '\(text)' is not a valid URL (example: http://HOST:8080/cache)", code: .usage) }
    let isSecure = scheme == "https"
    let port = url.port ?? (isSecure ? 443 : 80)
    var path = url.path(percentEncoded: true)
    while path.hasSuffix("/") { path.removeLast() }
    var headers: [(name: String, value: String)] = []
    if let bearerToken {
      headers.append(("authorization", "Bearer \(bearerToken)"))
    } else if let user = url.user(percentEncoded: false) {
      let credentials = "\(user):\(url.password(percentEncoded: false) ?? "")"
      headers.append(("authorization", "Basic \(Base64.padded(Bytes(credentials)))"))
    }
    return WebStore(
      .tcp(host: host, port: port), tls: isSecure ? try ClientTLSFiles(loading: .init()) : nil,
      place: "\(scheme)://\(host):\(port)\(path)", path: path, headers: headers)
  }

  private func reporter(_ logger: Logger) throws -> UseReporter {
    let name = (try? CacheOptions.name(cache)) ?? Self.defaultCache
    // Finds wrong options now. Each request has a client of its own, because the sidecar may start later, and tokens
    // may change.
    let client = { @Sendable [connection] in
      let search = NodeSearch(connection.question(.cache), cache: name)
      try search.refuseRivalAPI()
      return try connection.client(of: search, cache: name)
    }
    _ = try connection.client(at: connection.given ?? LocalSidecar.address)
    var limits = BlobUseQueue.Limits()
    (limits.waitingUses, limits.waitingMilliseconds) = (Self.maxWaitingReports, Self.maxReportAgeMilliseconds)
    return UseReporter(
      limits: limits, logger: logger,
      send: UseReporter.sender(cache: name, client))
  }
}

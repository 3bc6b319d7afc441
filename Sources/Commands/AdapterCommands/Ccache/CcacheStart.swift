import CacheSidecar
import CommandSupport
import Glibc
import LeaseholdAdapters
import Logging
import TextFormats

/// The way in which ccache starts a storage helper: without arguments, with the URL and its attributes in variables. It
/// has no use for the helper's output or exit code.
package struct CcacheStart {
  private static let scheme = "leasehold:"
  private static let bucketScheme = "s3://"
  /// A helper that cannot store anything ends soon, so that the next one finds a fault mended.
  private static let unusableMilliseconds: Int64 = 10_000
  /// Attributes of ccache's built-in storage, which an older URL may have. They do not change where a blob is.
  private static let tuning: Set<String> = ["keep-alive", "connect-timeout", "operation-timeout", "update-mtime"]

  let socket: String
  /// The same as options of `leasehold ccache-storage`.
  let options: [String]

  /// Nil if another program has started this process.
  package init?(arguments: [String], environment: [String: String]) {
    guard arguments.count <= 1, let socket = environment["CRSH_IPC_ENDPOINT"] else { return nil }
    self.socket = socket
    var options = ["--socket=\(socket)", Self.place(environment["CRSH_URL"] ?? "")]
    if let seconds = environment["CRSH_IDLE_TIMEOUT"] { options.append("--idle-timeout=\(seconds)s") }
    for index in 0..<(environment["CRSH_NUM_ATTR"].flatMap { Int($0) } ?? 0) {
      guard let name = environment["CRSH_ATTR_KEY_\(index)"], let value = environment["CRSH_ATTR_VALUE_\(index)"] else {
        break
      }
      if !Self.tuning.contains(name) { options.append("--\(name)=\(value)") }
    }
    self.options = options
  }

  /// `leasehold:/srv/cache`, also with two or three slashes, is a folder. Other URLs come with `helper=…`.
  private static func place(_ url: String) -> String {
    if url.hasPrefix(bucketScheme) { return "--s3=\(url)" }
    guard url.hasPrefix(scheme) else { return "--url=\(url)" }
    let path = Array(url.utf8.dropFirst(scheme.utf8.count))
    let decoded = String(decoding: PercentEncoding.decoded(path[...]) ?? path, as: UTF8.self)
    return "--root=" + (decoded.hasPrefix("//") ? "/" + decoded.drop { $0 == "/" } : decoded)
  }

  package func run() async throws {
    // The helper outlives the build, whose folder may be unmounted or deleted.
    _ = chdir("/")
    let program: CcacheStorageProgram
    do { program = try CcacheStorageCommand.parse(options).program() } catch {
      let reason = (error as? CommandFailure)?.description ?? CcacheStorageCommand.message(for: error)
      program = CcacheStorageProgram(
        socket: socket, store: UnusableStore(reason), idleMilliseconds: Self.unusableMilliseconds,
        logger: Logger(label: "leasehold") { _ in SwiftLogNoOpLogHandler() })
    }
    try await program.run()
  }
}

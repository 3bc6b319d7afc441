import CacheSidecar
import CommandSupport
import LeaseholdAdapters
import LeaseholdServiceSupport
import Logging
import Wire

/// Runs ccache's storage helper until ccache or a signal asks it to end, or until nobody has used it for long.
struct CcacheStorageProgram {
  var socket: String
  var store: any BlobStore
  var reporter: UseReporter?
  /// 0: it never ends by itself.
  var idleMilliseconds: Int64
  var logger: Logger

  /// The time for the last reports, when somebody waits for the end.
  private static let endMilliseconds: Int64 = 5_000
  /// The same when nobody does. Another helper may already serve ccache meanwhile.
  private static let idleEndMilliseconds: Int64 = 600_000

  func run() async throws {
    let termination = await Termination.listen()
    let helper = StorageHelper(
      store: store, reporter: reporter, identity: "leasehold \(Version.own)", logger: logger)
    let listener: StorageListener
    do throws(WireError) {
      listener = try StorageListener(socket, helper) { termination.request() }
    } catch { throw CommandFailure("--socket: \(error)") }
    logger.info("ccache can store blobs", metadata: ["socket": "\(socket)", "store": "\(store.place)"])
    let reporting = Task { await reporter?.run() }
    let idling = Task { [reporter, idleMilliseconds] in
      if idleMilliseconds == 0 { return }
      try await listener.untilIdle(for: .milliseconds(idleMilliseconds))
      try await listener.retire()
      await reporter?.finish(withinMilliseconds: Self.idleEndMilliseconds)
      termination.request()
    }
    await termination.signalled()
    idling.cancel()
    listener.removeFile()
    await reporter?.finish(withinMilliseconds: Self.endMilliseconds)
    reporting.cancel()
  }
}

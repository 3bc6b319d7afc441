import AdapterCore
import Logging
import Primitives
import Synchronization

/// What all connections of ccache's storage helper share.
package final class StorageHelper: Sendable {
  let store: any BlobStore
  /// Nil if uses are not reported.
  let reporter: UseReporter?
  let logger: Logger
  private let identity: String
  private let figures = Mutex(Figures())

  private struct Figures {
    var found = 0
    var missed = 0
    var stored = 0
    var refused = 0
  }

  /// - Parameter identity: the program and its version, for ccache's log.
  package init(store: any BlobStore, reporter: UseReporter?, identity: String, logger: Logger) {
    self.store = store
    self.reporter = reporter
    self.identity = identity
    self.logger = logger
  }

  /// `bytes`: the blob's size; nil if it was not found.
  func noteRead(_ name: String, bytes: Int64?) {
    figures.withLock { if bytes == nil { $0.missed += 1 } else { $0.found += 1 } }
    if let bytes { reporter?.add([BlobUse(key: Bytes(name), sizeBytes: bytes, report: .read)]) }
  }

  func noteStored(_ name: String, bytes: Int64) {
    figures.withLock { $0.stored += 1 }
    reporter?.add([BlobUse(key: Bytes(name), sizeBytes: bytes, report: .registration)])
  }

  func noteRemoved(_ name: String) { reporter?.add([BlobUse(key: Bytes(name), sizeBytes: nil, report: .removal)]) }

  /// A client does not keep to the protocol. Its connection is closed.
  func noteRefused(_ reason: String) {
    figures.withLock { $0.refused += 1 }
    logger.info("a connection was closed", metadata: ["reason": "\(reason)"])
  }

  var info: [UInt8] {
    let figures = figures.withLock { $0 }
    let counts =
      "blobs: \(figures.found) found, \(figures.missed) not found, \(figures.stored) stored; "
      + "connections refused: \(figures.refused)"
    return StorageReply.info(
      identity: identity, diagnostics: ["store: \(store.place)", counts] + (reporter?.diagnostics ?? []))
  }
}

extension UseReporter {
  /// Lines for ccache's log.
  package var diagnostics: [String] {
    let (delivered, waiting, lost) = counts
    return ["reports about blobs: \(delivered) delivered, \(waiting) waiting, \(lost) lost"]
      + (problem.map { ["reports are not delivered: \($0)"] } ?? [])
  }
}

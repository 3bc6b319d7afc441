import HostSupport
import Logging
import Primitives
import SidecarCore

/// Keeps the `StoreMarks` of a sidecar on etcd, so that it also notices a restore that happened while it was stopped.
struct StoreMarksFile {
  private let path: String
  private let logger: Logger
  private let failures: FailureLog
  private var storedText: String?

  init(dataDirectory: String, logger: Logger) {
    path = "\(dataDirectory)/store-marks"
    self.logger = logger
    failures = FailureLog(logger)
  }

  /// Nil at the first start.
  func load(for layout: StoreLayout) -> StoreMarks? {
    let reason: String
    switch WholeFile.read(path, maxBytes: Limits.maxConfigFileBytes) {
    case .success(let bytes):
      if let marks = StoreMarks(text: String(decoding: bytes, as: UTF8.self), layout: layout) { return marks }
      reason = "its format is unknown"
    case .failure(let error) where error.isAbsent: return nil
    case .failure(let error): reason = "\(error)"
    }
    logger.warning("\(path) cannot be read, so a restore of the store since the last run goes unnoticed: \(reason)")
    return nil
  }

  mutating func store(_ marks: StoreMarks) {
    let text = marks.text
    guard text != storedText else { return }
    if let reason = WholeFile.replace(path, with: Array(text.utf8)) {
      return failures.note("\(path) cannot be written; trying again", metadata: ["reason": "\(reason)"])
    }
    storedText = text
  }
}

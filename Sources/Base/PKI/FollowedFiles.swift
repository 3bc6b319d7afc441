import Glibc

/// Identifies the state of a file without reading it. Follows symbolic links, so that a changed link anywhere in the
/// path counts as a change. Kubernetes, for example, replaces a whole folder by changing a link.
package struct FileStamp: Hashable, Sendable {
  private var device: UInt64
  private var number: UInt64
  private var size: Int64
  private var modified: Int64
  private var changed: Int64

  /// Nil if the file does not exist.
  package init?(_ path: String) {
    var found = stat()
    guard stat(path, &found) == 0 else { return nil }
    device = UInt64(truncatingIfNeeded: found.st_dev)
    number = UInt64(truncatingIfNeeded: found.st_ino)
    size = Int64(found.st_size)
    modified = Self.nanoseconds(found.st_mtim)
    changed = Self.nanoseconds(found.st_ctim)
  }

  private static func nanoseconds(_ time: timespec) -> Int64 {
    Int64(time.tv_sec) &* 1_000_000_000 &+ Int64(time.tv_nsec)
  }
}

/// Files that belong together (a certificate and its key; authorities and revocation lists) and are reloaded when they
/// change. They are only read when two consecutive checks have found the same state, so that no half-written file is
/// used.
///
/// Files that cannot be used are reported once, until they change again. Two errors are tolerated for some checks,
/// because they occur during an update: a certificate without its new key, and a missing file.
package struct FollowedFiles {
  package enum Outcome: Hashable, Sendable {
    case unchanged
    case used
    /// The previous files stay in use.
    case refused(String)
  }

  package let paths: [String]
  private let use: @Sendable () throws(PKIError) -> Void
  private let patientLooks: Int
  private var stamps: [FileStamp?]
  private var isNew = false
  /// The tolerated error, and the number of checks since it occurred.
  private var wanting: (reason: String, looks: Int)?

  /// The current files count as used.
  /// - Parameters:
  ///   - patientLooks: the number of checks for which an incomplete set of files is tolerated.
  ///   - use: reads the files and applies them. If it throws, it must not have applied a file that is refused.
  package init(_ paths: [String], patientLooks: Int, use: @escaping @Sendable () throws(PKIError) -> Void) {
    self.paths = paths
    self.patientLooks = patientLooks
    self.use = use
    stamps = paths.map { FileStamp($0) }
  }

  /// Checks the files once. Blocks.
  package mutating func look() -> Outcome {
    let seen = paths.map { FileStamp($0) }
    guard seen == stamps else {
      stamps = seen
      isNew = true
      return .unchanged
    }
    guard isNew else { return lookAtWanting() }
    isNew = false
    wanting = nil
    do throws(PKIError) {
      try use()
      return .used
    } catch {
      guard error.mayHealItself else { return .refused("\(error)") }
      wanting = ("\(error)", 0)
      return .unchanged
    }
  }

  private mutating func lookAtWanting() -> Outcome {
    guard let (reason, looks) = wanting else { return .unchanged }
    guard looks + 1 >= patientLooks else {
      wanting = (reason, looks + 1)
      return .unchanged
    }
    wanting = nil
    return .refused(reason)
  }
}

extension PKIError {
  /// Whether the error may disappear once the remaining files have been written.
  fileprivate var mayHealItself: Bool {
    switch self {
    case .keyMismatch, .missingFile: true
    default: false
    }
  }
}

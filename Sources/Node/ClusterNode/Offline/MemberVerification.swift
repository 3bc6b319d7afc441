import Glibc
import LogStorage
import StateStorage

/// The result of reading everything that a stopped member has on its disk. `run` changes nothing but the lock file.
package struct MemberVerification: Sendable {
  package var identity: MemberIdentity?
  package var state: StateVerification.Report
  /// nil when the state is so damaged that the log's start is unknown.
  package var log: LogInspection?
  /// Problems that would prevent a start, one line each. Empty if the member is sound.
  package var problems: [String]

  /// Throws if there is no member in the directory, or a process is using it.
  package static func run(dataDirectory path: String) throws(OfflineFailure) -> MemberVerification {
    // Opening a data directory creates what is missing. A mistyped path must not create one.
    guard access("\(path)/member/VERSION", F_OK) == 0 else {
      throw OfflineFailure("\(path) is not a data directory of leasehold: it has no member/VERSION")
    }
    let directory = try OfflineFailure.wrap { () throws(StorageError) in try DataDirectory.open(path: path) }
    defer { directory.close() }
    let state = try OfflineFailure.wrap { () throws(StorageError) in
      try StateVerification.verify(directory: directory.statePath)
    }
    var result = MemberVerification(identity: directory.recordedIdentity, state: state, log: nil, problems: [])
    if let problem = state.problem {
      result.problems.append("\(problem)")
      return result
    }
    let base = LogBase(index: state.appliedIndex, term: state.appliedTerm)
    do throws(StorageError) {
      result.log = try LogInspection.run(directory: directory.memberPath, base: base)
    } catch {
      result.problems.append("\(error)")
    }
    return result
  }
}

/// The calls of Bazel's remote execution API (REAPI) that tell which blobs are in use or new, and how much of each is
/// read. The contents of blobs are never among that.
package enum RemoteCacheCall: String, Hashable, Sendable, CaseIterable {
  case findMissingBlobs = "/build.bazel.remote.execution.v2.ContentAddressableStorage/FindMissingBlobs"
  case batchUpdateBlobs = "/build.bazel.remote.execution.v2.ContentAddressableStorage/BatchUpdateBlobs"
  case batchReadBlobs = "/build.bazel.remote.execution.v2.ContentAddressableStorage/BatchReadBlobs"
  case splitBlob = "/build.bazel.remote.execution.v2.ContentAddressableStorage/SplitBlob"
  case spliceBlob = "/build.bazel.remote.execution.v2.ContentAddressableStorage/SpliceBlob"
  case getActionResult = "/build.bazel.remote.execution.v2.ActionCache/GetActionResult"
  case updateActionResult = "/build.bazel.remote.execution.v2.ActionCache/UpdateActionResult"
  case execute = "/build.bazel.remote.execution.v2.Execution/Execute"
  case waitExecution = "/build.bazel.remote.execution.v2.Execution/WaitExecution"
  case read = "/google.bytestream.ByteStream/Read"
  case write = "/google.bytestream.ByteStream/Write"

  package enum RequestReading: Hashable, Sendable {
    /// The answer names the blobs.
    case nothing
    /// The first message begins with the blob's name.
    case beginning
    case whole
  }

  package enum AnswerReading: Hashable, Sendable {
    case nothing
    /// Its first bytes show that the server has the blob.
    case arrival
    /// See `BatchReadSkimmer`.
    case withoutContents
    case whole
    /// Each message of the stream tells the state of an execution.
    case states
  }

  package var requestReading: RequestReading {
    switch self {
    case .batchUpdateBlobs, .batchReadBlobs: .nothing
    case .write: .beginning
    case .findMissingBlobs, .splitBlob, .spliceBlob, .getActionResult, .updateActionResult, .execute, .waitExecution,
      .read:
      .whole
    }
  }

  package var answerReading: AnswerReading {
    switch self {
    case .write, .spliceBlob: .nothing
    case .read: .arrival
    case .batchReadBlobs: .withoutContents
    case .findMissingBlobs, .batchUpdateBlobs, .splitBlob, .getActionResult, .updateActionResult: .whole
    case .execute, .waitExecution: .states
    }
  }

  /// Whether the call can bring the result of an action, whose directories have to be read.
  package var bringsResult: Bool { self == .getActionResult || self == .updateActionResult || answerReading == .states }
}

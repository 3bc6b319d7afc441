import DeliveryCore

/// What a server has answered, as far as people need to see it.
package struct ServerAnswer: Hashable, Sendable {
  package static let maxReadBytes = 1_024

  /// In it, a server may tell the size of the blob that a call has deleted.
  package static let deletedHeader: String = "Leasehold-Deleted"

  let status: Int
  let deletedBytes: Int64?
  /// What follows the status in `text`.
  private var detail: String = ""

  /// For "the server has answered a call with …".
  package var text: String { "the status \(status)\(detail)" }

  var isSuccess: Bool { (200..<300).contains(status) }
  var isVeto: Bool { status == 409 }

  package init(status: Int, location: String? = nil, deleted: String? = nil, body: some Collection<UInt8> = [UInt8]()) {
    self.status = status
    deletedBytes = deleted.flatMap { UInt64($0) }.map { Int64(clamping: $0) }
    if (300..<400).contains(status), let location {
      detail = " and a redirect to \(location.quotedStart), which is not followed"
    } else if !(200..<300).contains(status) {
      let words = String(decoding: body.prefix(Self.maxReadBytes), as: UTF8.self).split(whereSeparator: \.isWhitespace)
      if !words.isEmpty { detail = " and the text \(words.joined(separator: " ").quotedStart)" }
    }
  }
}

package enum CallOutcome: Hashable, Sendable {
  case answered(ServerAnswer)
  /// The server has not taken the connection, so it knows nothing of the call.
  case refused(reason: String)
  case unanswered
  case broken(reason: String)

  enum Status: Hashable, Sendable {
    case http(Int)
    case refused
    case timeout
    case broken

    /// The label in metrics.
    var label: String {
      switch self {
      case .http(let status): String(status)
      case .refused: "refused"
      case .timeout: "timeout"
      case .broken: "broken"
      }
    }
  }

  package static let timeLimit: Duration = .seconds(60)

  var status: Status {
    switch self {
    case .answered(let answer): .http(answer.status)
    case .refused: .refused
    case .unanswered: .timeout
    case .broken: .broken
    }
  }

  /// For a call that has failed.
  func sentence(about call: String) -> String {
    switch self {
    case .answered(let answer): "the server has answered \(call) with \(answer.text)"
    case .refused(let reason), .broken(let reason): "\(call) has failed: \(reason)"
    case .unanswered: "the server has not answered \(call) within \(Self.timeLimit.components.seconds) s"
    }
  }
}

extension String {
  private static let maxShownScalars = 160

  /// The beginning of a text from others, without the characters that control a terminal or the direction of text.
  var start: String {
    let shown = unicodeScalars.prefix(Self.maxShownScalars).map { scalar -> Unicode.Scalar in
      scalar.properties.generalCategory == .control || scalar.properties.isBidiControl ? "\u{fffd}" : scalar
    }
    let isCut = !unicodeScalars.dropFirst(Self.maxShownScalars).isEmpty
    return String(UnicodeScalarView(shown)) + (isCut ? "…" : "")
  }

  var quotedStart: String { "\"\(start.replacing("\\", with: "\\\\").replacing("\"", with: "\\\""))\"" }
}

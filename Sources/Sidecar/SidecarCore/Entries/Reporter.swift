/// The way in which a use was reported.
package enum Reporter: UInt8, Hashable, Sendable, CaseIterable {
  case http = 0
  case batch = 1
  case syslog = 2
  case tail = 3

  /// Completes "registered …" and "used …".
  package var text: String {
    switch self {
    case .http: "over HTTP"
    case .batch: "in a batch over HTTP"
    case .syslog: "by the access log, over syslog"
    case .tail: "by the access log, from its file"
    }
  }

  /// The name of the hook in the API and in metrics.
  package var name: String {
    switch self {
    case .http: "http"
    case .batch: "batch"
    case .syslog: "syslog"
    case .tail: "tail"
    }
  }
}

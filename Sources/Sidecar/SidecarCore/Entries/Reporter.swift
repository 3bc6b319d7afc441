/// The way in which a use was reported.
package enum Reporter: UInt8, Hashable, Sendable, CaseIterable {
  case http = 0
  case batch = 1
  case syslog = 2
  case tail = 3
  case kernel = 4
  case comparison = 5

  /// Completes "registered …" and "used …".
  package var text: String {
    switch self {
    case .http: "over HTTP"
    case .batch: "in a batch over HTTP"
    case .syslog: "by the access log, over syslog"
    case .tail: "by the access log, from its file"
    case .kernel: "by the kernel"
    case .comparison: "by a scan of the folder"
    }
  }

  /// The name of the hook in the API and in metrics.
  package var name: String {
    switch self {
    case .http: "http"
    case .batch: "batch"
    case .syslog: "syslog"
    case .tail: "tail"
    case .kernel: "kernel"
    case .comparison: "comparison"
    }
  }
}

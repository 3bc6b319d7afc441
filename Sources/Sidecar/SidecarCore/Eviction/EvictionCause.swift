import Primitives
import SpaceRule

/// What `why` says beyond the `EvictionReason`. Only the sidecar that has decided the eviction knows all of it. It is
/// indirect, because each request and each candidate for an eviction has room for one.
package indirect enum EvictionCause: Hashable, Sendable {
  /// A call of the API, with the caller's certificate or user if that is known.
  case caller(String?)
  /// Another program has deleted the blob.
  case program(Reporter?)
  /// `value` is the limit at that time, such as `15%`.
  case limit(SpaceLimit, value: String)

  private static let maxCallerCharacters = 200

  /// Nil if the policy does not have this limit. An unknown limit is the policy's only one.
  package init?(_ limit: SpaceLimit?, of policy: CachePolicy) {
    let causes = (limit.map { [$0] } ?? SpaceLimit.allCases).compactMap { limit in
      Self.value(of: limit, in: policy).map { EvictionCause.limit(limit, value: $0) }
    }
    guard causes.count == 1 else { return nil }
    self = causes[0]
  }

  private static func value(of limit: SpaceLimit, in policy: CachePolicy) -> String? {
    switch limit {
    case .size: policy.size.map { ByteSizeText.shortText(bytes: $0.highBytes) }
    case .freeBytes: policy.freeSpace?.shortText
    case .freeInodes: policy.freeInodes?.text
    }
  }

  package var isProgram: Bool { if case .program = self { true } else { false } }

  /// Completes "it was evicted because …".
  package var text: String {
    switch self {
    case .caller(let name): "\(name ?? "a caller") deleted it over the API"
    case .program(let reporter): "another program deleted it\(reporter.map { ", as reported \($0.text)" } ?? "")"
    case .limit(.size, let value): "the cache was above its size limit of \(value)"
    case .limit(.freeBytes, let value): "the disk had less than its minimum of \(value) free"
    case .limit(.freeInodes, let value): "the disk had less than its minimum of \(value) free inodes"
    }
  }
}

/// A cause is stored as two texts, so that a reader can pass over a kind that it does not know. No cause is one zero.
extension EvictionCause {
  package static func encode(_ cause: EvictionCause?, into writer: inout ByteWriter) {
    switch cause {
    case nil: writer.writeCount(0)
    case .caller(let name)?:
      writer.writeText("caller")
      writer.writeText(String((name ?? "").unicodeScalars.prefix(maxCallerCharacters)))
    case .program(let reporter)?:
      writer.writeText("program")
      writer.writeText(reporter?.name ?? "")
    case .limit(let limit, let value)?:
      writer.writeText(limit.rawValue)
      writer.writeText(value)
    }
  }

  package static func decode(from reader: inout ByteReader) throws(DecodingFailure) -> EvictionCause? {
    let kind = try reader.readText()
    if kind.isEmpty { return nil }
    let detail = try reader.readText()
    switch kind {
    case "caller": return .caller(detail.isEmpty ? nil : detail)
    case "program": return .program(Reporter.allCases.first { $0.name == detail })
    default: return SpaceLimit(rawValue: kind).map { .limit($0, value: detail) }
    }
  }
}

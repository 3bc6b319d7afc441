import CacheSidecar
import NIOCore
import Primitives
import SidecarCore
import TextFormats

/// A problem in the body of `PUT …/entries/{key}`.
package struct RegistrationProblem: Error {
  var status = 400
  var field: String?
  var detail: String
}

extension EntryRegistration {
  /// Parses `{"size":…,"ttl":"7d","refs":[…],"labels":{…},"idle":…,"written":…}`. All fields are optional, and an empty
  /// body counts as `{}`.
  init(body: ByteBuffer) throws(RegistrationProblem) {
    self.init()
    guard body.readableBytes > 0 else { return }
    let value: JSONValue
    do { value = try JSONValue(parsing: body.readableBytesView, maxBytes: Limits.maxHTTPBodyBytes) } catch {
      throw RegistrationProblem(detail: "the body is not valid JSON: \(error.description)")
    }
    if value != .null { try self.init(fields: value) }
  }

  package init(fields value: JSONValue, ignoring ignored: Set<String> = []) throws(RegistrationProblem) {
    self.init()
    guard case .object(let members) = value.withoutNulls else {
      throw RegistrationProblem(detail: "the body must be a JSON object with size, ttl, refs, labels, idle, written")
    }
    for member in members where !ignored.contains(member.name) {
      switch member.name {
      case "size": sizeBytes = try Self.size(member.value)
      case "ttl": ttlMilliseconds = try Self.ttl(member.value)
      case "refs": refs = try Self.refs(member.value)
      case "labels": labels = try Self.labels(member.value)
      case "idle": idleMilliseconds = try Self.idle(member.value)
      case "written": writtenMilliseconds = try Self.written(member.value)
      default:
        throw RegistrationProblem(
          field: member.name, detail: "\(member.name): unknown field; known are size, ttl, refs, labels, idle, written")
      }
    }
    if let writtenMilliseconds { set(writtenMilliseconds: writtenMilliseconds) }
    let bytes =
      (refs ?? []).reduce(0) { $0 + $1.count + 3 }
      + (labels ?? [:]).reduce(0) { $0 + $1.key.utf8.count + $1.value.utf8.count + 6 }
    guard bytes <= Limits.maxEntryAttributeBytes else {
      throw RegistrationProblem(
        status: 413, field: "refs",
        detail: "refs and labels have more than \(Limits.maxEntryAttributeBytes) bytes together: name fewer")
    }
  }

  /// Refuses references in a cache whose keys are divided, and a TTL from a certificate with a role.
  func check(for cache: SidecarCache, by role: CallerRole?) throws(RegistrationProblem) {
    if let role, ttlMilliseconds != nil {
      throw RegistrationProblem(status: 403, field: "ttl", detail: role.refusal(to: "set a TTL"))
    }
    guard let share = cache.share, refs?.isEmpty == false else { return }
    throw RegistrationProblem(
      field: "refs",
      detail: "refs: the entries of the cache \(cache.name) cannot refer to each other, because its keys are divided "
        + "(share=\(share.text)) and another node may have the other entry")
  }

  private static func size(_ value: JSONValue) throws(RegistrationProblem) -> Int64 {
    guard case .integer(let size) = value, (0...Limits.maxEntrySizeBytes).contains(size) else {
      throw RegistrationProblem(
        field: "size", detail: "size: write the number of bytes, from 0 to \(Limits.maxEntrySizeBytes)")
    }
    return size
  }

  /// Converts seconds, the unit of the API's answers, to milliseconds. Values above the longest TTL are reduced to it.
  private static func idle(_ value: JSONValue) throws(RegistrationProblem) -> Int64 {
    guard let seconds = seconds(in: value) else {
      throw RegistrationProblem(field: "idle", detail: "idle: write the seconds since its last use, 0 or more")
    }
    return Int64((min(seconds, Double(CachePolicy.maxTTLMilliseconds / 1_000)) * 1_000).rounded())
  }

  /// A time in the future counts as the present.
  private static func written(_ value: JSONValue) throws(RegistrationProblem) -> Int64 {
    guard let seconds = seconds(in: value) else {
      throw RegistrationProblem(field: "written", detail: "written: write the time of the upload in seconds since 1970")
    }
    return Int64(exactly: (seconds * 1_000).rounded()) ?? .max
  }

  /// Nil unless the value is a number of 0 or more.
  private static func seconds(in value: JSONValue) -> Double? {
    switch value {
    case .integer(let whole) where whole >= 0: Double(whole)
    case .number(let number) where number >= 0: number
    default: nil
    }
  }

  private static func ttl(_ value: JSONValue) throws(RegistrationProblem) -> Int64 {
    guard case .text(let text) = value, let ttl = DurationText.milliseconds(text) else {
      throw RegistrationProblem(field: "ttl", detail: "ttl: write a duration as a string: \"10s\", \"1h\", \"7d\"")
    }
    if let problem = CachePolicy.problem(ofTTLMilliseconds: ttl) {
      throw RegistrationProblem(field: "ttl", detail: "ttl: \(text) \(problem)")
    }
    return ttl
  }

  private static func refs(_ value: JSONValue) throws(RegistrationProblem) -> [Bytes] {
    let advice = "refs: write an array of at most \(Limits.maxEntryRefs) keys"
    guard case .array(let values) = value else { throw RegistrationProblem(field: "refs", detail: advice) }
    guard values.count <= Limits.maxEntryRefs else {
      throw RegistrationProblem(status: 413, field: "refs", detail: advice)
    }
    var refs: [Bytes] = []
    for value in values {
      guard case .text(let text) = value, let key = try? KeyEncoding.checked(Bytes(text)) else {
        throw RegistrationProblem(
          field: "refs", detail: "refs: each element must be a key: a string of 1 to \(Limits.maxCacheKeyBytes) bytes")
      }
      refs.append(key)
    }
    return refs
  }

  private static func labels(_ value: JSONValue) throws(RegistrationProblem) -> [String: String] {
    let advice = "labels: write an object of at most \(Limits.maxEntryLabels) strings"
    guard case .object(let members) = value.withoutNulls else {
      throw RegistrationProblem(field: "labels", detail: advice)
    }
    guard members.count <= Limits.maxEntryLabels else {
      throw RegistrationProblem(status: 413, field: "labels", detail: advice)
    }
    var labels: [String: String] = [:]
    for member in members {
      guard case .text(let text) = member.value else {
        throw RegistrationProblem(field: "labels", detail: "labels: \(member.name) is not a string")
      }
      labels[member.name] = text
    }
    return labels
  }
}

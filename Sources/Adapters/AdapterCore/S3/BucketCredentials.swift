import Primitives
import TextFormats

/// Keys that sign requests.
package struct BucketCredentials: Hashable, Sendable {
  package var accessKeyID: String
  package var secretAccessKey: String
  /// Belongs to keys that expire.
  package var sessionToken: String?
  /// Wall time; nil if it is not known.
  package var expiresAtMilliseconds: Int64?

  package static let maxAnswerBytes = 1 << 16

  package init(accessKeyID: String, secretAccessKey: String, sessionToken: String? = nil) {
    self.accessKeyID = accessKeyID
    self.secretAccessKey = secretAccessKey
    self.sessionToken = sessionToken
  }

  /// Reads what a `credential_process` has printed. Messages never repeat it.
  package init(processOutput output: [UInt8]) throws(BucketFault) {
    let value = try? JSONValue(parsing: output, maxBytes: Self.maxAnswerBytes)
    guard let value, value["Version"] == .integer(1) else {
      throw .settings("credential_process: the output is not a JSON object with \"Version\": 1")
    }
    try self.init(of: "credential_process") { name in
      if case .text(let text)? = value[name] { text } else { nil }
    }
  }

  /// Reads the answer of a `ContainerAgent`.
  package init(agentAnswer body: [UInt8]) throws(BucketFault) {
    let value = try? JSONValue(parsing: body, maxBytes: Self.maxAnswerBytes)
    try self.init(of: "the container's credentials") { name in
      if case .text(let text)? = value?[name == "SessionToken" ? "Token" : name] { text } else { nil }
    }
  }

  /// Reads the answer to `AssumeRoleWithWebIdentity`.
  package init(roleAnswer body: [UInt8]) throws(BucketFault) {
    let keys = (try? XMLElement(parsing: body))?.first("AssumeRoleWithWebIdentityResult")?.first("Credentials")
    try self.init(of: "the answer of STS") { keys?.string($0) }
  }

  private init(of source: String, field: (String) -> String?) throws(BucketFault) {
    guard let key = field("AccessKeyId"), let secret = field("SecretAccessKey"), !key.isEmpty, !secret.isEmpty else {
      throw .answer("\(source): AccessKeyId or SecretAccessKey is missing")
    }
    self.init(
      accessKeyID: key, secretAccessKey: secret, sessionToken: field("SessionToken").flatMap { $0.isEmpty ? nil : $0 })
    guard (key + (sessionToken ?? "")).utf8.allSatisfy({ (0x21...0x7e).contains($0) }) else {
      throw .answer("\(source): AccessKeyId or SessionToken has a character that cannot be sent")
    }
    guard let expiration = field("Expiration") else { return }
    guard let time = TimestampText.milliseconds(inAnyZone: expiration) else {
      throw .answer("\(source): Expiration is not a valid time (example: 2030-01-31T12:00:00Z)")
    }
    expiresAtMilliseconds = time
  }
}

/// Where keys come from.
package enum KeySource: Hashable, Sendable {
  case saved(BucketCredentials)
  /// A command that prints them.
  case process(String)
  case webIdentity(WebIdentity)
  case container(ContainerAgent)
}

/// A role that is assumed with a token from a file, as in a pod of EKS.
package struct WebIdentity: Hashable, Sendable {
  package var role: String
  package var tokenFile: String
  package var session: String
  /// The URL of STS.
  package var endpoint: String

  /// The body of the request, which is not signed.
  package func form(token file: [UInt8]) -> [UInt8] {
    let token = file.filter { $0 > UInt8(ascii: " ") }
    let fields = [("RoleArn", Array(role.utf8)), ("RoleSessionName", Array(session.utf8)), ("WebIdentityToken", token)]
    let rest = fields.map { "&\($0)=\(PercentEncoding.encoded($1))" }.joined()
    return Array("Action=AssumeRoleWithWebIdentity&Version=2011-06-15\(rest)".utf8)
  }
}

/// Decides when keys are fetched again. Times are those of the wall clock.
package struct KeyRenewal: Sendable {
  /// Keys are renewed this long before their end, or at half of their time if that is later.
  private static let marginMilliseconds: Int64 = 900_000
  private static let pauses = Backoff(firstMilliseconds: 1_000, longestMilliseconds: 30_000)

  private var keys: BucketCredentials?
  private var fault: BucketFault?
  private var renewAt = Int64.min
  private var restsUntil = Int64.min
  private var backoff = Self.pauses

  package init() {}

  package func isDue(at now: Int64) -> Bool { now >= max(renewAt, restsUntil) }

  package func hasValidKeys(at now: Int64) -> Bool { now < keys?.expiresAtMilliseconds ?? .min }

  /// Keys that are still valid serve while their renewal fails. Nil before the first result.
  package func current(at now: Int64) -> Result<BucketCredentials, BucketFault>? {
    if let fault, !hasValidKeys(at: now) { return .failure(fault) }
    return keys.map { .success($0) }
  }

  package mutating func take(_ result: Result<BucketCredentials, BucketFault>, at now: Int64) {
    switch result {
    case .success(let fetched):
      (keys, fault) = (fetched, nil)
      renewAt = fetched.expiresAtMilliseconds.map { $0 - min(Self.marginMilliseconds, ($0 - now) / 2) } ?? .max
      backoff.reset()
    case .failure(let failure): fault = failure
    }
    restsUntil = now + backoff.nextMilliseconds()
  }

  /// The store has refused the keys.
  package mutating func noteRefusal() { renewAt = .min }
}

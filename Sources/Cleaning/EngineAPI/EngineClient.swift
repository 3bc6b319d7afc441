import TextFormats

/// Calls Docker's API, which podman speaks too. Each call blocks its thread.
package struct EngineClient {
  /// The minor numbers of the versions 1.x against whose specification the calls are checked.
  private static let versions = 40...56
  /// From this release on, podman's own API can list and remove manifest lists.
  private static let oldestPodmanWithLists = 4
  private static let greetingSeconds: Int64 = 10
  /// An engine measures and deletes large trees before it answers.
  private static let longestAnswerSeconds: Int64 = 600
  private static let maxAnswerBytes = 256 << 20
  private static let maxDepth = 64
  private static let maxMessageCharacters = 300

  static var versionsText: String { "1.\(versions.lowerBound) to 1.\(versions.upperBound)" }

  package let address: EngineAddress
  package private(set) var isPodman = false
  /// The engine with its versions, for people.
  package private(set) var product = ""
  /// The process that has opened the socket; nil if it is outside of this namespace of processes.
  package private(set) var serverProcess: Int32?
  private var answerSeconds = Self.longestAnswerSeconds
  private var prefix = ""
  /// podman's own API has the version of its release. Nil with Docker, and with a podman that is too old.
  private var podmanPrefix: String?
  private var isStopped: () -> Bool

  /// Agrees on the newest version that both sides speak. `isStopped` ends any wait.
  package init(_ address: EngineAddress, isStopped: @escaping () -> Bool = { false }) throws(EngineFailure) {
    self.address = address
    self.isStopped = isStopped
    let facts: JSONValue
    do {
      // podman runs other programs for its version, so only the ping can be expected at once.
      serverProcess = try stream("/_ping").exchange.serverProcess
      facts = try call("GET", "/version")
    } catch {
      throw error.isNotFound ? .nonsense("it does not know /_ping and /version") : error
    }
    guard case .text(let release)? = facts["Version"], let newest = Self.minor(facts["ApiVersion"]) else {
      throw .nonsense("it names no version")
    }
    let oldest = Self.minor(facts["MinAPIVersion"]) ?? 0
    let agreed = min(newest, Self.versions.upperBound)
    guard agreed >= max(oldest, Self.versions.lowerBound) else { throw .unsupported(version: "1.\(newest)") }
    if case .array(let components)? = facts["Components"] {
      isPodman = components.contains { $0["Name"] == .text("Podman Engine") }
    }
    prefix = "/v1.\(agreed)"
    if isPodman, let major = Int(release.prefix(while: \.isNumber)), major >= Self.oldestPodmanWithLists {
      podmanPrefix = "/v\(major).0.0"
    }
    product = "\(isPodman ? "podman" : "Docker") \(release), API 1.\(agreed)"
  }

  /// The same client for calls that a removal must not wait for.
  package func waiting(atMostSeconds seconds: Int64) -> EngineClient {
    var client = self
    client.answerSeconds = seconds
    return client
  }

  /// The same client with another reason to end a wait as `stopped`.
  package func stopping(when isOver: @escaping () -> Bool) -> EngineClient {
    var client = self
    client.isStopped = { [isStopped] in isStopped() || isOver() }
    return client
  }

  /// Whether a target may begin with `/libpod/`.
  package var hasPodmanAPI: Bool { podmanPrefix != nil }

  private static func minor(_ version: JSONValue?) -> Int? {
    guard case .text(let text)? = version, text.hasPrefix("1.") else { return nil }
    return Int(text.dropFirst(2))
  }

  /// Throws unless the engine has done it. A blank answer is `null`.
  @discardableResult
  package func call(_ method: String, _ target: String) throws(EngineFailure) -> JSONValue {
    let body = try body(method, target)
    let isBlank = body.allSatisfy { $0 <= UInt8(ascii: " ") }
    return isBlank ? .null : try Self.json(body[...])
  }

  /// For an answer that is not one JSON value.
  package func body(_ method: String, _ target: String) throws(EngineFailure) -> [UInt8] {
    let patience = EngineExchange.Patience(seconds: answerSeconds, isStopped: isStopped)
    let (exchange, head) = try begin(method, target, patience)
    return try exchange.readBody(after: head, maxBytes: Self.maxAnswerBytes, patience)
  }

  /// What the engine stores, in lists. Since version 1.52 they have other names, and need `verbose`.
  ///
  /// Docker gives no answer at all if it cannot measure one container. The containers are then listed without their sizes.
  package func usage() throws(EngineFailure) -> EngineUsage {
    let target = "/system/df?verbose=1"
    do { return try EngineUsage(try call("GET", target)) } catch {
      guard error.isAnswer else { throw error }
    }
    let answer = try call("GET", target + "&type=image&type=volume&type=build-cache")
    return try EngineUsage(answer, containers: try call("GET", "/containers/json?all=1"))
  }

  /// Since version 1.42, the engine measures nothing else for this.
  package func buildCache() throws(EngineFailure) -> [EngineUsage.Item] {
    EngineUsage.buildCache(in: try call("GET", "/system/df?verbose=1&type=build-cache"))
  }

  /// Begins an answer that may be endless, and returns it with the bytes of its body that have arrived.
  package func stream(_ target: String) throws(EngineFailure) -> (exchange: EngineExchange, beginning: [UInt8]) {
    let patience = EngineExchange.Patience(seconds: Self.greetingSeconds, isStopped: isStopped)
    let (exchange, head) = try begin("GET", target, patience)
    return (exchange, head.beginningOfBody)
  }

  private func begin(_ method: String, _ target: String, _ patience: EngineExchange.Patience) throws(EngineFailure)
    -> (EngineExchange, EngineExchange.Head)
  {
    let version = target.hasPrefix("/libpod/") ? podmanPrefix ?? prefix : prefix
    let exchange = try EngineExchange(method, version + target, at: address)
    let head = try exchange.readHead(patience)
    if (200..<300).contains(head.status) { return (exchange, head) }
    let body = try exchange.readBody(after: head, maxBytes: Self.maxAnswerBytes, patience)
    var message = String(decoding: body, as: UTF8.self)
    if case .text(let text)? = (try? Self.json(body[...]))?["message"] { message = text }
    let words = message.prefix(Self.maxMessageCharacters).split(whereSeparator: \.isWhitespace)
    throw .refused(status: head.status, message: words.joined(separator: " "))
  }

  package static func json(_ bytes: ArraySlice<UInt8>) throws(EngineFailure) -> JSONValue {
    do { return try JSONValue(parsing: bytes, maxDepth: maxDepth, maxBytes: maxAnswerBytes) } catch {
      throw .nonsense("not valid JSON: \(error)")
    }
  }
}

/// One operation of the HTTP API: its description in `/openapi.json`, and examples that work.
package struct APIOperation: Sendable {
  package struct Parameter: Sendable {
    var name: String
    /// `path`, `query` or `header`.
    var place: String
    var help: String

    /// In the notation of `APISchemas.object`. A name means the same in all operations, except for `state`.
    func type(in path: String) -> Substring {
      switch name {
      case "limit", "inflight", "batch", "buckets", "zone", "revision": "i"
      case "services": "b"
      case "label": "[s"
      case "state": path == ConfirmationsAPI.all ? "open|" : "live|evicting"
      case "order" where path.hasPrefix("/v1/pipelines"): "id|recent"
      case "from": "oldest|now"
      case "apply": "now|"
      default: "s"
      }
    }

    var isRequired: Bool { place == "path" || name == "name" }
  }

  /// A content type, with a name among `APISchemas`.
  typealias Body = (type: String, schema: String)

  package struct Answer: Sendable {
    package var status: Int
    var help: String
    /// A name among `APISchemas`; nil without a body.
    var schema: String?
    var contentType = "application/json"
  }

  /// A request that can be sent after the earlier ones in the table.
  package struct Example: Sendable {
    package var target: String
    package var body: String
    package var status: Int
  }

  package var method: String
  /// The path, with `{name}` in place of a value. A key is the rest of the path.
  package var path: String
  var summary: String
  var parameters: [Parameter]
  let queryNames: [String]
  /// The forms in which the body may come. The examples have the last one.
  let bodies: [Body]
  /// The schema of the objects in the body, if the handler does not refuse other fields.
  let lenientSchema: String?
  private let template: [Substring.UTF8View]
  package var answers: [Answer]
  package var examples: [Example]

  init(
    _ method: String, _ path: String, _ summary: String, query: [(String, String)] = [],
    headers: [(String, String)] = [], jsonBody: String? = nil, body: Body? = nil, lenientSchema: String? = nil,
    _ answers: [Answer], examples: [Example]
  ) {
    self.method = method
    self.path = path
    self.summary = summary
    parameters = query.map { Parameter(name: $0.0, place: "query", help: $0.1) }
    parameters += headers.map { Parameter(name: $0.0, place: "header", help: $0.1) }
    queryNames = query.map(\.0)
    bodies = [jsonBody.map { ("application/json", $0) }, body].compactMap(\.self)
    self.lenientSchema = lenientSchema
    template = Self.segments(of: path)
    self.answers = answers
    self.examples = examples
    for part in path.split(separator: "/") where part.hasPrefix("{") {
      let name = String(part.dropFirst().dropLast())
      parameters.append(Parameter(name: name, place: "path", help: Self.pathHelp[name] ?? ""))
    }
  }

  private static let pathHelp = [
    "cache": "Name of a configured cache.",
    "key":
      "The entry's key: the rest of the path, percent-encoded UTF-8. Send a key that is not UTF-8 in ?key64= instead.",
    "pin": "A key, or a prefix followed by *.",
    "name": "Name of a subscriber.",
    "service": "Name of a service.",
    "lock": "Name of a lock or an election, percent-encoded.",
    "candidate": "The ID that the POST has answered.",
    "id": "An ID that the caller chooses, percent-encoded.",
  ]

  var takesRestOfPath: Bool { path.hasSuffix("{key}") || path.hasSuffix("{pin}") }

  /// Whether this describes a request of that method and path.
  package func matches(_ method: String, _ path: String) -> Bool { matches(method, Self.segments(of: path)) }

  static func segments(of path: String) -> [Substring.UTF8View] {
    path.utf8.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false)
  }

  func matches(_ method: String, _ given: [Substring.UTF8View]) -> Bool {
    guard self.method == method || (method == "HEAD" && self.method == "GET") else { return false }
    for (index, part) in template.enumerated() {
      // The value may be absent, because the query can have it instead.
      if part.elementsEqual("{key}".utf8) || part.elementsEqual("{pin}".utf8) { return given.count >= index }
      let isValue = part.first == UInt8(ascii: "{")
      guard index < given.count, isValue || part.elementsEqual(given[index]) else { return false }
    }
    return given.count == template.count
  }
}

extension APIOperation.Answer {
  static func json(_ status: Int, _ help: String, _ schema: String) -> Self {
    Self(status: status, help: help, schema: schema)
  }
  static func lines(_ help: String, _ schema: String) -> Self {
    Self(status: 200, help: help, schema: schema, contentType: "application/x-ndjson")
  }
  static func empty(_ status: Int, _ help: String) -> Self { Self(status: status, help: help, schema: nil) }
  static func problem(_ status: Int, _ help: String) -> Self {
    Self(status: status, help: help, schema: "Problem", contentType: "application/problem+json")
  }
}

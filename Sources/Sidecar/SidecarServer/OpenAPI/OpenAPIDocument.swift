import NIOCore
import TextFormats
import Wire

/// Serves `/openapi.json`: `APITable` as an OpenAPI 3.1 document.
enum OpenAPIDocument {
  static func addRoute(to router: inout HTTPRouter) {
    router.on("GET", "/openapi.json") { _, responder in responder.respond(response) }
  }

  /// The first request makes the document, because most processes are never asked for it.
  private static let response: HTTPResponse = {
    var writer = JSONWriter(reserving: 192 * 1024)
    writer.value(document)
    writer.endLine()
    return .json(writer.bytes)
  }()

  private static var document: JSONValue {
    var paths: [JSONMember] = []
    for operation in APITable.operations where !paths.contains(where: { $0.name == operation.path }) {
      let same = APITable.operations.filter { $0.path == operation.path }
      paths.append(JSONMember(operation.path, .object(same.map { JSONMember($0.method.lowercased(), described($0)) })))
    }
    let schemas = APIMeanings().describing(APISchemas.all)
    return .object([
      JSONMember("openapi", .text("3.1.0")),
      JSONMember(
        "info",
        .object([
          JSONMember("title", .text("Leasehold sidecar")), JSONMember("version", .text("1")),
          JSONMember(
            "description",
            .text(
              """
              Gives the entries of a build cache leases. A hit renews an entry's lease. When a lease expires, \
              subscribers receive an eviction event and acknowledge it.
              """)),
        ])),
      JSONMember("servers", .array([server])),
      JSONMember("paths", .object(paths)),
      JSONMember("security", APISchemas.parsed(#"[{},{"token":[]},{"certificate":[]}]"#)),
      JSONMember(
        "components", .object([JSONMember("schemas", schemas), JSONMember("securitySchemes", securitySchemes)])),
    ])
  }

  /// A Unix socket needs neither.
  private static let securitySchemes = APISchemas.parsed(
    """
    {"token":{"type":"http","scheme":"bearer","description":"A line of the file --sidecar-token-file."},
     "certificate":{"type":"mutualTLS","description":"A client certificate from an authority in --sidecar-trusted-ca-file."}}
    """)

  private static let server = JSONValue.object([
    JSONMember("url", .text("/")),
    JSONMember(
      "description",
      .text("The address set by --sidecar-api. The packaged service uses the socket /run/leasehold/api.sock.")),
  ])

  private static func described(_ operation: APIOperation) -> JSONValue {
    var members = [
      JSONMember("summary", .text(operation.summary)),
      JSONMember("operationId", .text(operationID(operation))),
    ]
    if !operation.parameters.isEmpty {
      members.append(JSONMember("parameters", .array(operation.parameters.map { described($0, in: operation.path) })))
    }
    if !operation.bodies.isEmpty { members.append(JSONMember("requestBody", body(of: operation))) }
    var answers: [JSONMember] = []
    for answer in operation.answers where !answers.contains(where: { $0.name == String(answer.status) }) {
      answers.append(
        JSONMember(String(answer.status), described(operation.answers.filter { $0.status == answer.status })))
    }
    members.append(JSONMember("responses", .object(answers)))
    return .object(members)
  }

  private static func operationID(_ operation: APIOperation) -> String {
    let words = operation.path.split { "/{}._-".contains($0) }.map { $0.prefix(1).uppercased() + $0.dropFirst() }
    return operation.method.lowercased() + words.joined()
  }

  private static func described(_ parameter: APIOperation.Parameter, in path: String) -> JSONValue {
    // Some generated clients send no Accept header unless it is a parameter with a default.
    let type =
      parameter.name == "Accept"
      ? #"{"type":"string","default":"application/json"}"# : APISchemas.schema(parameter.type(in: path))
    return .object([
      JSONMember("name", .text(parameter.name)), JSONMember("in", .text(parameter.place)),
      JSONMember("required", .bool(parameter.isRequired)), JSONMember("description", .text(parameter.help)),
      JSONMember("schema", APISchemas.parsed(type)),
    ])
  }

  private static func body(of operation: APIOperation) -> JSONValue {
    let example = operation.examples.first { $0.status < 300 && !$0.body.isEmpty }
    let forms = operation.bodies.map { type, name in
      var content = [JSONMember("schema", schema(name))]
      if let example, type == operation.bodies.last?.type {
        content.append(JSONMember("example", exampleValue(example.body, type)))
      }
      return JSONMember(type, .object(content))
    }
    return .object([JSONMember("content", .object(forms))])
  }

  private static func exampleValue(_ text: String, _ type: String) -> JSONValue {
    guard type == "application/json", let value = try? JSONValue(parsing: text.utf8) else { return .text(text) }
    return value
  }

  /// The answers with one status, each in another content type.
  private static func described(_ answers: [APIOperation.Answer]) -> JSONValue {
    var members = [JSONMember("description", .text(answers.map(\.help).joined(separator: " Or: ")))]
    let forms = answers.compactMap { answer in
      answer.schema.map { JSONMember(answer.contentType, .object([JSONMember("schema", schema($0))])) }
    }
    if !forms.isEmpty { members.append(JSONMember("content", .object(forms))) }
    return .object(members)
  }

  private static func schema(_ name: String) -> JSONValue {
    .object([JSONMember("$ref", .text("#/components/schemas/\(name)"))])
  }
}

import NIOCore
import TextFormats
import Wire

/// Compares each request with its operation in `APITable`. A parameter or a field that the operation does not have gets a
/// warning, and no refusal, because programs that were written for a release may send it.
enum UnknownNames {
  private static let maxWarnings = 8
  private static let maxShownCharacters = 40

  static func warning(in router: HTTPRouter) -> HTTPRouter {
    router.wrapped { request, responder, handler in
      let warnings = warnings(about: request)
      handler(request, warnings.isEmpty ? responder : WarningResponder(responder, warnings))
    }
  }

  private static func warnings(about request: HTTPRequest) -> [String] {
    let hasBody = request.body.readableBytes > 0
    // A subscription has its warnings in the stream, as on the socket.
    guard hasBody || !request.query.isEmpty, request.path != EventHTTP.eventsPath,
      let operation = APITable.operation(of: request)
    else { return [] }
    var warnings = unknown("parameter", among: request.parameterNames, known: operation.queryNames)
    guard hasBody else { return warnings }
    if let schema = operation.lenientSchema {
      let names = (JSONLines.lines(of: request.body) ?? []).flatMap(fieldNames)
      warnings += unknown("field", among: names, known: APISchemas.fieldNames(of: schema))
    } else if operation.bodies.isEmpty, !["{}", "null"].contains(String(buffer: request.body)) {
      warnings.append("this call takes no body, so the body is ignored")
    }
    return warnings
  }

  /// The handler refuses a line that it cannot read.
  private static func fieldNames(in line: ArraySlice<UInt8>) -> [String] {
    guard case .object(let members)? = try? JSONValue(parsing: line).withoutNulls else { return [] }
    return members.map(\.name)
  }

  private static func unknown(_ kind: String, among names: [String], known: [String]) -> [String] {
    Set(names).subtracting(known).sorted().prefix(maxWarnings).map { name in
      let choice = known.isEmpty ? "this call has none" : "known are \(known.joined(separator: ", "))"
      return "the \(kind) \(name.prefix(maxShownCharacters)) is unknown, and is ignored; \(choice)"
    }
  }
}

/// Adds warnings to the handler's answer.
private final class WarningResponder: HTTPResponder {
  private let responder: any HTTPResponder
  private let warnings: [String]

  init(_ responder: any HTTPResponder, _ warnings: [String]) {
    self.responder = responder
    self.warnings = warnings
  }

  var eventLoop: any EventLoop { responder.eventLoop }

  var onAbandon: (() -> Void)? {
    get { responder.onAbandon }
    set { responder.onAbandon = newValue }
  }

  func respond(_ response: HTTPResponse) { responder.respond(response.warning(of: warnings)) }

  func startStream(status: Int, headers: [(name: String, value: String)]) -> any HTTPStream {
    responder.startStream(status: status, headers: headers + warnings.map(HTTPResponse.header(warningOf:)))
  }
}

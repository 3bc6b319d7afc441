import TextFormats

/// The meanings of the API's schemas and their fields. The build makes `text` from `meanings.txt`.
struct APIMeanings {
  /// Texts by `Shape`, `Shape.field` or `Shape.*`.
  private var texts: [String: Substring] = [:]

  init() {
    for line in Self.text.utf8.split(separator: UInt8(ascii: "\n")).map(Substring.init) {
      let sides = line.split(separator: ":", maxSplits: 1)
      texts[String(sides[0])] = sides.last?.drop { $0 == " " }
    }
  }

  /// The schemas, with a `description` for each of them and for each field.
  func describing(_ schemas: JSONValue) -> JSONValue {
    Self.mapMembers(of: schemas) { shape, schema in
      let described = Self.mapMembers(of: schema) { keyword, value in
        guard keyword == "properties" else { return value }
        return Self.mapMembers(of: value) { field, type in Self.adding(meaning(of: field, in: shape), to: type) }
      }
      return Self.adding(texts[shape], to: described)
    }
  }

  /// The field's own text, or else the first one from the shapes that this shape repeats.
  private func meaning(of field: String, in shape: String, visited: [String] = []) -> Substring? {
    if let own = texts["\(shape).\(field)"] { return own }
    guard !visited.contains(shape), let sources = texts["\(shape).*"] else { return nil }
    let names = sources.split { $0 == "," || $0 == " " }
    return names.compactMap { meaning(of: field, in: String($0), visited: visited + [shape]) }.first
  }

  private static func mapMembers(of object: JSONValue, _ change: (String, JSONValue) -> JSONValue) -> JSONValue {
    guard case .object(let members) = object else { return object }
    return .object(members.map { JSONMember($0.name, change($0.name, $0.value)) })
  }

  private static func adding(_ description: Substring?, to schema: JSONValue) -> JSONValue {
    guard let description, case .object(let members) = schema else { return schema }
    return .object(members + [JSONMember("description", .text(String(description)))])
  }
}

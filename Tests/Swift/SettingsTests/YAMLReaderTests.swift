import LeaseholdSettings
import Testing

/// What a config file may contain besides `name: value`.
struct YAMLReaderTests {
  private func read(_ text: String) throws -> String { try YAMLReader.read(text).map(Self.shown) ?? "nothing" }

  /// In the style of JSON; quoted text has quotes.
  private static func shown(_ node: YAMLNode) -> String {
    switch node.content {
    case .text(let text, let isPlain): isPlain ? text : "\"\(text)\""
    case .sequence(let elements): "[" + elements.map(shown).joined(separator: ",") + "]"
    case .mapping(let pairs): "{" + pairs.map { "\(shown($0.key)):\(shown($0.value))" }.joined(separator: ",") + "}"
    }
  }

  private func failure(_ text: String) -> YAMLError? {
    #expect(throws: YAMLError.self) { try YAMLReader.read(text) }
  }

  @Test(
    "Values keep their order and their quotes",
    arguments: [
      ("a: [1, '2', \"\\u00fc\"]\nb: {c: ~}\n", "{a:[1,\"2\",\"ü\"],b:{c:~}}"),
      ("a: |\n  two\n  lines\n", "{a:\"two\nlines\n\"}"),
      ("a: &x {t: 1}\nb: *x\nc: [*x, *x]\n", "{a:{t:1},b:{t:1},c:[{t:1},{t:1}]}"),
      ("\u{feff}a: b\r\n", "{a:b}"), ("---\na: 1\n...\n", "{a:1}"), ("---", ""),
      ("# nothing\n", "nothing"), ("", "nothing"),
    ])
  func values(text: String, expected: String) throws {
    #expect(try read(text) == expected)
  }

  @Test("Only text without quotes means that there is no value")
  func noValue() throws {
    let values = try YAMLReader.read("[~, null, '', 'null', \"~\", x, ]")?.sequence ?? []
    #expect(values.map(\.isNull) == [true, true, false, false, false, false])
  }

  @Test(
    "An error names its line",
    arguments: [
      ("a: 1\nb: [", 3, "did not find expected node content"), ("a: 1\nb: *x\n", 2, "*x is undefined"),
      ("a: &x [*x]\n", 1, "*x is undefined"), ("a: 1\n---\nb: 2\n", 3, "a second document begins"),
      ("a: 1\nb: 2\na: 3\n", 1, "given twice: a"), ("a: 1\n\nb: \u{1}\n", 3, "control characters are not allowed"),
      ("a:\n\t- b\n", 2, "found character that cannot start any token"),
    ])
  func errors(text: String, line: Int, reason: String) {
    let failure = failure(text)
    #expect(failure?.line == line)
    #expect(failure?.reason.contains(reason) == true, "\(failure as Any)")
  }

  @Test("Values that are nested too deeply are an error")
  func nesting() {
    #expect(failure(String(repeating: "[", count: 100_000))?.reason == "values are nested too deeply")
  }

  /// Ten levels of ten aliases each would be ten billion values if they were copied.
  @Test("Aliases share their value")
  func aliases() throws {
    let lines = (1...10).map { level in
      "l\(level): &l\(level) [" + Array(repeating: "*l\(level - 1)", count: 10).joined(separator: ", ") + "]"
    }
    let document = try YAMLReader.read("l0: &l0 x\n" + lines.joined(separator: "\n"))
    #expect(document?.mapping?.count == 11)
  }
}

import Testing
import TextFormats

@Suite struct JSONReaderTests {
  @Test("A repeated name is refused in an object of any size", arguments: [1, 11, 12, 13, 40])
  func repeatedName(count: Int) throws {
    let members = (0..<count).map { "\"n\($0)\":0" }.joined(separator: ",")
    #expect(try JSONValue(parsing: Array("{\(members)}".utf8))["n\(count - 1)"] == .integer(0))
    for repeated in 0..<count {
      #expect(throws: JSONFailure.self) { try JSONValue(parsing: Array("{\(members),\"n\(repeated)\":1}".utf8)) }
    }
  }

  @Test(
    "A string keeps its beginning before an escape or a character beyond ASCII",
    arguments: [("\"\"", ""), (#""ab""#, "ab"), (#""ab\nc""#, "ab\nc"), (#""abäc""#, "abäc")])
  func strings(text: String, value: String) throws {
    #expect(try JSONValue(parsing: Array(text.utf8)) == .text(value))
  }
}

import Primitives
import Testing

/// Texts as saved by editors on other systems.
@Suite struct ByteOrderMarkTests {
  private let mark: [UInt8] = [0xef, 0xbb, 0xbf]

  private func refusal(_ bytes: [UInt8]) -> String {
    do throws(ByteOrderMark.ForeignEncoding) { return "read: \(try ByteOrderMark.text(of: bytes))" } catch {
      return error.description
    }
  }

  @Test("A byte-order mark is not part of the text")
  func isSkipped() throws {
    #expect(try ByteOrderMark.text(of: mark + Array("é\r\n".utf8)) == "é\r\n")
    #expect(try ByteOrderMark.text(of: mark) == "" && ByteOrderMark.text(of: []) == "")
    // Only the first mark is removed.
    #expect(try ByteOrderMark.text(of: mark + mark) == "\u{feff}")
  }

  @Test("Other encodings are named in the error")
  func encodings() {
    let utf16 = "the text is encoded in UTF-16: save it as UTF-8"
    let letters = Array("name: a\n".utf8)
    #expect(refusal([0xff, 0xfe] + letters.flatMap { [$0, 0] }) == utf16)
    #expect(refusal([0xfe, 0xff] + letters.flatMap { [0, $0] }) == utf16)
    #expect(refusal(letters.flatMap { [$0, 0] }) == utf16)
    #expect(refusal(letters.flatMap { [0, $0] }) == utf16)
    #expect(
      refusal(letters + Array("# f".utf8) + [0xfc] + Array("r\n".utf8))
        == "line 2 is encoded in Latin-1 or the like: save the text as UTF-8")
  }
}

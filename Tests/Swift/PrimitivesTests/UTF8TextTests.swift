import Primitives
import Testing

/// Texts as saved by editors on other systems.
@Suite struct UTF8TextTests {
  private let mark: [UInt8] = [0xef, 0xbb, 0xbf]

  private func refusal(_ bytes: [UInt8]) -> String {
    do throws(UTF8Text.Failure) { return "read: \(try UTF8Text.read(bytes))" } catch {
      return error.description
    }
  }

  @Test("A byte-order mark is not part of the text")
  func isSkipped() throws {
    #expect(try UTF8Text.read(mark + Array("é\r\n".utf8)) == "é\r\n")
    #expect(try UTF8Text.read(mark) == "" && UTF8Text.read([]) == "")
    // Only the first mark is removed.
    #expect(try UTF8Text.read(mark + mark) == "\u{feff}")
  }

  @Test("Other encodings and zero bytes are refused with the number of their first line")
  func encodings() {
    let advice = "the text is not UTF-8, or has a zero byte: save it as UTF-8"
    let letters = Array("name: a\n".utf8)
    let littleEndian: [UInt8] = letters.flatMap { [$0, 0] }
    let bigEndian: [UInt8] = letters.flatMap { [0, $0] }
    for wide in [[0xff, 0xfe] + littleEndian, [0xfe, 0xff] + bigEndian, littleEndian, bigEndian] {
      #expect(refusal(wide) == "line 1: \(advice)")
    }
    #expect(refusal(letters + littleEndian) == "line 2: \(advice)")
    #expect(refusal(letters + Array("# f".utf8) + [0xfc] + Array("r\n".utf8)) == "line 2: \(advice)")
  }
}

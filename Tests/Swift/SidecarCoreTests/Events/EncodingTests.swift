import DeliveryCore
import Testing
import TextFormats

/// Tests the byte-order marks that programs on other systems write at the beginning of a text.
@Suite struct EncodingTests {
  @Test("A byte-order mark is skipped, and other encodings are refused")
  func encodings() throws {
    #expect(try JSONValue(parsing: [0xef, 0xbb, 0xbf] + Array("{}".utf8)) == .object([]))
    let failure = #expect(throws: JSONFailure.self) { try JSONValue(parsing: [0xff, 0xfe, 0x7b, 0, 0x7d, 0]) }
    #expect(failure?.reason == "the text is not UTF-8, or has a zero byte: save it as UTF-8")
    #expect(try SubscriberOp(parsingLine: "\u{feff}ack 7".utf8) == SubscriberOp(parsingLine: "ack 7".utf8))
  }
}

import Primitives
import Testing
import TextFormats

/// The library's parsers are more lenient than the product may be.
@Suite struct TextFormTests {
  @Test("Base64 is read in both alphabets, with any padding")
  func base64() {
    let bytes: Bytes = [0xff, 0xef]
    #expect(Base64.text(of: bytes) == "_-8" && Base64.padded(bytes) == "/+8=")
    for text in ["_-8", "/+8=", "_+8", "_-8===", "_-9"] { #expect(Base64.bytes(of: text) == bytes, "\(text)") }
    for text in ["", "===="] { #expect(Base64.bytes(of: text) == Bytes(), "\(text)") }
    for text in ["Y", "Y===", "YQ==YQ==", "=YQ=", "YQ\n", "Y Q", "YQ!", "Yé"] {
      #expect(Base64.bytes(of: text) == nil, "\(text)")
    }
    for text in ["/+8", "_-8="] { #expect(Base64.bytes(ofExactly: text) == nil, "\(text)") }
  }

  @Test(
    "Times are read to the millisecond, in the Gregorian calendar",
    arguments: [
      ("2026-11-15T16:30:00.25Z", 1_794_760_200_250), ("2026-11-15T16:30:00.99999999999Z", 1_794_760_200_999),
      ("2026-11-15T17:30:00.001+01:00", 1_794_760_200_001), ("2016-12-31T23:59:60Z", 1_483_228_800_000),
      ("1969-12-31T23:59:59.001Z", -999), ("0001-01-01T00:00:00Z", -62_135_596_800_000),
    ] as [(String, Int64)])
  func times(_ text: String, _ milliseconds: Int64) {
    #expect(TimestampText.milliseconds(text) == milliseconds)
  }

  @Test(
    "Times are read with the zones that frameworks write",
    arguments: [
      "1970-01-02t00:00:00z", "1970-01-01T18:30:00-05:30", "1970-01-02T01:30:00+0130", "1970-01-02T01:00:00+01",
      "1970-01-02T01:00:00 +01:00", "1970-01-02 00:00:00+00:00", "1970-01-02 01:00:00 +0100",
      "1970-01-02 01:00:00 +0100 CET", "1970-01-02T00:00:00UTC", "1970-01-02 00:00:00 GMT",
      "Fri, 02 Jan 1970 00:00:00 GMT", "1970-01-02T00:00Z", "1970-01-01T16:00-08:00[America/Los_Angeles]",
    ])
  func zones(_ text: String) {
    #expect(TimestampText.milliseconds(inAnyZone: text) == 86_400_000)
  }

  @Test(
    "Impossible times, missing parts and trailing text are refused",
    arguments: [
      "", " ", "2026-01-02", "2026-01-02T03:04:05", "2026-01-02T03:04", "26-1-2T3:4:5Z", "2026-13-02T03:04:05Z",
      "2026-00-02T03:04:05Z", "2026-01-32T03:04:05Z", "2026-01-00T03:04:05Z", "2026-01-02T24:00:00Z",
      "2026-01-02T03:60:05Z", "2026-01-02T03:04:61Z", "2026-01-02T03:04:05.Z", "2026-01-02T03:04:05Zx",
      "2026-01-02T03:04:05+01:99", "2026-01-02T03:04:05+1", "2026-01-02T03:04:05+01:00:30", "2026-01-02T03:04:0 5Z",
      "2026-01-02 03:04:05 UTC +01:00", "2026-01-02 03:04:05 +01 30", "2026-01-02 03:04:05 CET",
      "Fri, 02 Jan 2026 03:04:05 CET",
    ])
  func refusedTimes(_ text: String) {
    #expect(TimestampText.milliseconds(text) == nil)
    #expect(TimestampText.milliseconds(inAnyZone: text) == nil)
  }
}

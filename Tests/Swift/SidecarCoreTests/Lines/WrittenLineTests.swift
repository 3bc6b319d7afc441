import AccessLogs
import Primitives
import ShortForm
import SidecarCore
import Testing

/// A random request that a client can make, and the ways in which programs log it.
private struct Sample {
  var key: [UInt8] = []
  /// The target as the client sent it.
  var target: [UInt8] = []
  var size = 0
  var random: SeededGenerator

  init(seed: UInt64) {
    random = SeededGenerator(seed: seed)
    size = Int.random(in: 1...1_000_000, using: &random)
    let letters = Array("abcXYZ019-_.~ %?#\"\\{}[]'+&=:;,ü\n\u{7f}".utf8)
    for part in 0..<Int.random(in: 1...4, using: &random) {
      if part > 0 { key.append(UInt8(ascii: "/")) }
      // The prefix makes sure that no part is `.` or `..`.
      key.append(UInt8(ascii: "k"))
      for _ in 0..<Int.random(in: 0...12, using: &random) { key.append(letters.randomElement(using: &random)!) }
    }
    target = Array("/cache".utf8)
    for part in key.split(separator: UInt8(ascii: "/")) {
      let slash = ["/", "//", "/./", "/x/../", "%2F"].randomElement(using: &random)!
      target += target.count == 6 && slash == "%2F" ? Array("/".utf8) : Array(slash.utf8)
      for byte in part { target += escaped(byte) }
    }
    if Bool.random(using: &random) { target += Array("?a=/b#c".utf8) }
  }

  /// Escapes what a client must escape, and at random also other characters.
  private mutating func escaped(_ byte: UInt8) -> [UInt8] {
    let mustEscape = byte <= 0x20 || byte >= 0x7f || "%?#".utf8.contains(byte)
    guard mustEscape || Int.random(in: 0..<8, using: &random) == 0 else { return [byte] }
    let digits = String(byte, radix: 16, uppercase: Bool.random(using: &random))
    return Array(("%" + (digits.count == 1 ? "0" : "") + digits).utf8)
  }

  enum Escapes { case nginx, apache, json, haproxy }

  func logged(_ text: [UInt8], _ escapes: Escapes) -> String {
    var logged = ""
    for byte in text {
      let hex = String(byte, radix: 16, uppercase: true)
      let digits = (hex.count == 1 ? "0" : "") + hex
      let isPlain = (0x20..<0x7f).contains(byte)
      switch (escapes, byte) {
      case (.nginx, _) where !isPlain || byte == UInt8(ascii: "\"") || byte == UInt8(ascii: "\\"):
        logged += "\\x" + digits
      case (.haproxy, _) where !isPlain || byte == UInt8(ascii: "\"") || byte == UInt8(ascii: "#"):
        logged += "#" + digits
      case (.apache, UInt8(ascii: "\"")), (.apache, UInt8(ascii: "\\")), (.json, UInt8(ascii: "\"")),
        (.json, UInt8(ascii: "\\")):
        logged += "\\" + String(Character(Unicode.Scalar(byte)))
      case (.apache, _) where !isPlain: logged += "\\x" + digits.lowercased()
      case (.json, _) where !isPlain: logged += "\\u00" + digits
      default: logged.unicodeScalars.append(Unicode.Scalar(byte))
      }
    }
    return logged
  }

  /// The log lines for a GET that was answered with 200, with their formats.
  var lines: [(format: String, line: String)] {
    let nginx = logged(target, .nginx)
    let path = Array("/cache/".utf8) + key
    let combined = #"1.2.3.4 - - [21/Dec/2026:14:36:57 +0000] "GET \#(nginx) HTTP/1.1" 200 \#(size) "-" "x""#
    return [
      ("leasehold", "GET 200 \(size) \(logged(path, .nginx))"), ("combined", combined),
      ("combined", #"h:80 ::1 - - [t +0000] "GET \#(logged(target, .apache)) HTTP/1.1" 200 \#(size)"#),
      ("combined", #"[2026-12-21T05:44:18.100Z] "GET \#(nginx) HTTP/2" 200 - 0 \#(size) 3 2 "-" "a""#),
      ("combined", #"[t] HIT 200 200 - GET https h "\#(nginx)" [Client ::1] [Length \#(size)] [Gzip -]"#),
      (
        "haproxy",
        #"::1:5 [t] fe~ be/o 0/0/0/0/0 200 \#(size) - - ---- 1/1/0/0/0 0/0 {a #22} "GET \#(logged(target, .haproxy)) HTTP/1.1" 0/0"#
      ),
      ("json", #"{"status":200,"size":\#(size),"request":{"uri":"\#(logged(target, .json))","method":"GET"}}"#),
      ("json", #"{"request":"GET \#(logged(target, .json)) HTTP/1.1", "status":"200", "bytes_sent":"\#(size)"}"#),
      ("combined", #"{"log":"\#(logged(Array(combined.utf8), .json))\n","stream":"stdout"}"#),
      ("combined", "2026-12-21T05:44:18.1Z stdout F " + combined),
    ]
  }
}

@Suite struct WrittenLineTests {
  private static let prefixes = ["", "<190>Dec 21 05:44:18 web1 c[7]: ", "<13>1 - h c 7 - [a b=\"]\"] "]

  @Test("Every line written by a server's rules is read", .long, arguments: 0..<400) func roundTrip(seed: Int) throws {
    let sample = Sample(seed: UInt64(seed))
    let expected = LineMeaning.report(key: Bytes(sample.key), .read(sizeBytes: Int64(sample.size)))
    for (format, line) in sample.lines {
      for name in [format, "auto"] {
        let mapping = HookMapping(cache: "c", format: try AccessLogFormat(name), strippedPrefixes: ["/cache/"])
        #expect(mapping.meaning(of: Array(line.utf8)[...]) == expected, "\(name): \(line)")
        let router = HookRouter([mapping])
        for prefix in Self.prefixes {
          let lines = SyslogDatagram(Array((prefix + line).utf8)[...]).map { router.destination(of: $0) }
          #expect(lines == [.cache("c", expected)], "\(name): \(prefix + line)")
        }
      }
    }
  }

  private static let formats: [HookMapping] = {
    let own = ["{_} {method} {status} {uri}", "{method}|{path}|{status}"]
    return (AccessLogFormat.names + own).map {
      guard let format = try? AccessLogFormat($0) else { preconditionFailure("\($0) is not a format") }
      return HookMapping(cache: "c", format: format, strippedPrefixes: ["/cache/"])
    }
  }()

  /// Checks that these bytes do not cause a crash, and that the resulting keys are valid for a cache.
  private func check(_ bytes: [UInt8]) {
    var harvest = SyslogHarvest()
    harvest.take(bytes[...], HookRouter(Self.formats))
    for mapping in Self.formats {
      for line in [bytes[...], bytes.dropFirst(3)] {
        guard case .report(let key, _) = mapping.meaning(of: line) else { continue }
        #expect((1...Limits.maxCacheKeyBytes).contains(key.count), "\(Bytes(bytes))")
        // Keys that do not come from an address stay as they were logged.
        if ["combined", "squid", "haproxy", "json"].contains(where: { (try? AccessLogFormat($0)) == mapping.format }) {
          let parts = key.array.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false)
          let isFile = parts.allSatisfy { !$0.isEmpty && !$0.elementsEqual(".".utf8) && !$0.elementsEqual("..".utf8) }
          #expect(isFile && !key.array.contains(0), "\(key) of \(Bytes(bytes))")
        }
      }
    }
  }

  @Test("Damaged lines do not crash the parser", .long, arguments: 0..<100) func damage(seed: Int) {
    var random = SeededGenerator(seed: UInt64(seed))
    let lines = Sample(seed: UInt64(seed)).lines.map { Array($0.line.utf8) }
    let hash = String(repeating: "ab", count: 32)
    let others = [
      "1795477186.1 2 127.0.0.1 TCP_MISS/201 295 PUT http://h/cache/a%20b? - HIER_NONE/- -",
      "GRPC BYTESTREAM WRITE COMPLETED: u/blobs/\(hash)/1", " GET 200 1.2.3.4 /cache/cas/\(hash)",
    ].map { Array($0.utf8) }
    let pieces = Array("\"\\/[]{}: %#?<>1-.\n".utf8)
    for _ in 0..<200 {
      var bytes = (lines + others).randomElement(using: &random)!
      for _ in 0..<Int.random(in: 1...8, using: &random) {
        let place = Int.random(in: 0...bytes.count, using: &random)
        switch Int.random(in: 0..<5, using: &random) {
        case 0 where place < bytes.count: bytes[place] = .random(in: 0...255, using: &random)
        case 1 where place < bytes.count: bytes.remove(at: place)
        case 2: bytes.removeSubrange(place...)
        case 3: bytes.insert(pieces.randomElement(using: &random)!, at: place)
        default: bytes.insert(contentsOf: (lines + others).randomElement(using: &random)!.prefix(place), at: place)
        }
      }
      check(bytes)
    }
  }

  @Test("Random bytes do not crash the parser")
  func anyBytes() {
    var random = SeededGenerator(seed: 7)
    let pieces = [
      "\"", "\\", "/", "[", "]", "{", "}", " ", "GET", "200", "GRPC", "<1>", "1 ", "x", ":", "\"uri\"", ",", "%", "-",
    ]
    for _ in 0..<5_000 {
      var bytes: [UInt8] = []
      for _ in 0..<Int.random(in: 0...30, using: &random) { bytes += pieces.randomElement(using: &random)!.utf8 }
      check(bytes)
    }
  }
}

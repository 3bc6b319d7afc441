import PKI
import Testing

@Suite struct HashTests {
  /// FIPS 180-4's examples and the empty message.
  @Test(
    "SHA-256 matches known digests",
    arguments: [
      ("", "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"),
      ("abc", "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"),
      (
        "abcdbcdecdefdefgefghfghighijhijkijkljklmklmnlmnomnopnopq",
        "248d6a61d20638b8e5c026930c3e6039a33ce45964ff2167f6ecedd419db06c1"
      ),
    ])
  func sha256(text: String, digest: String) { #expect(hex(SHA256.digest(of: Array(text.utf8))) == digest) }

  /// RFC 1321's examples.
  @Test(
    "MD5 matches known digests",
    arguments: [
      ("", "d41d8cd98f00b204e9800998ecf8427e"), ("abc", "900150983cd24fb0d6963f7d28e17f72"),
      (
        "12345678901234567890123456789012345678901234567890123456789012345678901234567890",
        "57edf4a22be3c955ac49da2e2107b67a"
      ),
    ])
  func md5(text: String, digest: String) { #expect(MD5.hexDigest(of: Array(text.utf8)) == Array(digest.utf8)) }

  @Test("HMAC with SHA-256 matches RFC 4231's second example")
  func hmac() {
    let code = HMACSHA256.code(of: Array("what do ya want for nothing?".utf8), key: Array("Jefe".utf8))
    #expect(hex(code) == "5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843")
  }

  @Test("SHA-256 can be computed in any pieces")
  func pieces() {
    let message = (0..<1_000).map { UInt8(truncatingIfNeeded: $0 * 7) }
    let whole = SHA256.digest(of: message)
    for pieceBytes in [1, 3, 55, 56, 63, 64, 65, 128, 999] {
      var hash = SHA256()
      for start in stride(from: 0, to: message.count, by: pieceBytes) {
        hash.update(message[start..<min(start + pieceBytes, message.count)])
      }
      #expect(hash.finish() == whole)
    }
    #expect(
      hex(SHA256.digest(of: [UInt8](repeating: 0x61, count: 1_000_000)))
        == "cdc76e5c9914fb9281a1c7e284d73e67f1809a48a497200e046d39ccc7112cd0")
  }

  @Test("A copy of a SHA-256 continues by itself")
  func copies() {
    var hash = SHA256()
    hash.update([1])
    var copy = hash
    copy.update([2])
    #expect(copy.finish() == SHA256.digest(of: [1, 2]))
    #expect(hash.finish() == SHA256.digest(of: [1]))
    hash.update([3])
    #expect(hash.finish() == SHA256.digest(of: [1, 3]))
  }

  private func hex(_ bytes: [UInt8]) -> String {
    bytes.map { (($0 < 16 ? "0" : "") + String($0, radix: 16)) }.joined()
  }
}

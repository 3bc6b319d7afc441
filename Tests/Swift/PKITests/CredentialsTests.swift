import Foundation
import PKI
import Testing

@Suite("Hashes of passwords")
struct PasswordHashTests {
  @Test("a password of any bytes matches only its own hashes, which differ")
  func fits() throws {
    let scheme = PasswordHash(cost: 4)
    for password in ["secret", "", "\0", "\0\0", "grün", String(repeating: "x", count: 100)] {
      let bytes = Array(password.utf8)
      let hash = try #require(scheme.hash(bytes))
      #expect(PasswordHash.matches(bytes, hash))
      #expect(!PasswordHash.matches(bytes + [0], hash) && !PasswordHash.matches(Array("Secret".utf8), hash))
      #expect(scheme.hash(bytes) != hash)
      #expect(hash.firstRange(of: Array("secret".utf8)) == nil)
    }
  }

  /// A password that bcrypt would truncate.
  private static let long = [UInt8](repeating: 1, count: 73)

  @Test("a hash contains its cost, so that members with other settings can check it")
  func cost() throws {
    let hash = try #require(PasswordHash(cost: 5).hash([1]))
    #expect(hash.starts(with: Array("$2a$05$".utf8)) && hash.count == 60)
    #expect(PasswordHash.matches([1], hash))
    let longHash = try #require(PasswordHash(cost: 5).hash(Self.long))
    #expect(longHash[1] == 9 && longHash.count == 52)
    #expect(PasswordHash.matches(Self.long, longHash) && !PasswordHash.matches(Array(Self.long.dropLast()), longHash))
  }

  @Test("hashes of etcd match the same password")
  func hashOfEtcd() {
    let hash = Array("$2a$10$YLP7GdphG085Au9n7utxKuVZmCOP7fFOtGPzMckEWalr4EWyTfSt6".utf8)
    #expect(PasswordHash.matches(Array("secret".utf8), hash))
    #expect(!PasswordHash.matches(Array("secrets".utf8), hash) && !PasswordHash.matches([], hash))
  }

  @Test("a damaged bcrypt hash matches no password")
  func damagedText() throws {
    let hash = try #require(PasswordHash(cost: 4).hash([1]))
    // Skip the version and the digits of the cost, which determines the computing time.
    for position in 6..<hash.count {
      var damaged = hash
      damaged[position] = UInt8(ascii: "!")
      #expect(!PasswordHash.matches([1], damaged), "byte \(position)")
    }
  }

  @Test("text that is not a hash matches no password, at no cost")
  func damaged() throws {
    let hash = try #require(PasswordHash(cost: 4).hash(Self.long))
    #expect(!PasswordHash.matches(Self.long, []) && !PasswordHash.matches([], []))
    for position in hash.indices {
      for value in [0, 31, 255] as [UInt8] where value != hash[position] {
        // Skip a head that would request much memory and time.
        if position == 1, value == 31 { continue }
        var damaged = hash
        damaged[position] = value
        #expect(!PasswordHash.matches(Self.long, damaged), "byte \(position) as \(value)")
      }
    }
    #expect(!PasswordHash.matches(Self.long, Array(hash.dropLast())))
  }
}

@Suite("Keys that sign tokens")
struct SigningKeyTests {
  private let folder = FileManager.default.temporaryDirectory.appending(path: "keys-\(UUID())")

  init() throws { try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true) }

  private func file(_ name: String, _ content: [UInt8]) throws -> String {
    let url = folder.appending(path: name)
    try Data(content).write(to: url)
    return url.path
  }

  private static func bytes(_ base64URL: String) throws -> [UInt8] {
    var text = base64URL.replacingOccurrences(of: "-", with: "+").replacingOccurrences(of: "_", with: "/")
    while text.utf8.count % 4 != 0 { text += "=" }
    return Array(try #require(Data(base64Encoded: text)))
  }

  /// The PKCS #8 encoding of an Ed25519 key.
  private static func pem(ed25519 key: [UInt8]) -> [UInt8] {
    let head: [UInt8] = [
      0x30, 0x2e, 2, 1, 0, 0x30, 5, 6, 3, 0x2b, 0x65, 0x70, 4, 0x22, 4, 0x20,
    ]
    let body = Data(head + key).base64EncodedString()
    return Array("-----BEGIN PRIVATE KEY-----\n\(body)\n-----END PRIVATE KEY-----\n".utf8)
  }

  private func check(_ key: SigningKey, _ message: String, _ expected: String) throws {
    let message = Array(message.utf8)
    let signature = try #require(key.sign(message))
    #expect(signature == (try Self.bytes(expected)))
    #expect(key.isValid(signature, of: message))
    #expect(!key.isValid(signature, of: message + [0]) && !key.isValid(Array(signature.dropLast()), of: message))
    var damaged = signature
    damaged[3] ^= 1
    #expect(!key.isValid(damaged, of: message) && !key.isValid([], of: message))
  }

  @Test("HS256 matches RFC 7515, appendix A.1")
  func hmac() throws {
    defer { try? FileManager.default.removeItem(at: folder) }
    let secret = try Self.bytes(
      "AyM1SysPpbyDfgZld3umj1qzKObwVMkoqQ-EstJQLr_T-1qS0gZH75aKtMN3Yj0iPS4hcgUuTwjAzZr1Z9CAow")
    let method = try #require(SignatureMethod.named("HS256"))
    let key = try SigningKey(method, publicPath: nil, privatePath: file("secret", secret))
    try check(
      key,
      "eyJ0eXAiOiJKV1QiLA0KICJhbGciOiJIUzI1NiJ9.eyJpc3MiOiJqb2UiLA0KICJleHAiOjEzMDA4MTkzODAsDQogImh0dHA6Ly9leGFtcGxlLmNvbS9pc19yb290Ijp0cnVlfQ",
      "dBjftJeZ4CVP-mB92K27uhbUJU1p1r_wW1gFWFOEjXk")
  }

  @Test("EdDSA matches RFC 8037, appendix A.4, and its key fits no other method")
  func ed25519() throws {
    defer { try? FileManager.default.removeItem(at: folder) }
    let path = try file("ed.pem", Self.pem(ed25519: Self.bytes("nWGxne_9WmC6hEr0kuwsxERJxWl7MmkZcDusAxyuf2A")))
    let key = try SigningKey(#require(SignatureMethod.named("EdDSA")), publicPath: nil, privatePath: path)
    try check(
      key, "eyJhbGciOiJFZERTQSJ9.RXhhbXBsZSBvZiBFZDI1NTE5IHNpZ25pbmc",
      "hgyY0il_MGCjP0JzlnLWG1PPOt7-09PGcvMg3AIbQR6dWbhijcNR4ki4iylGjg5BhVsPt9g7sVvpAr_MuM0KAg")
    for name in ["RS256", "PS512", "ES256", "ES384"] {
      #expect(throws: PKIError.self) {
        try SigningKey(#require(SignatureMethod.named(name)), publicPath: nil, privatePath: path)
      }
    }
  }

  @Test("errors name missing, empty and wrong key files")
  func unusable() throws {
    defer { try? FileManager.default.removeItem(at: folder) }
    let text = try file("text", Array("no key".utf8))
    let empty = try file("empty", [])
    for name in ["HS256", "RS256", "EdDSA"] {
      let method = try #require(SignatureMethod.named(name))
      #expect(throws: PKIError.self) { try SigningKey(method, publicPath: nil, privatePath: nil) }
      #expect(throws: PKIError.self) { try SigningKey(method, publicPath: nil, privatePath: empty) }
      #expect(throws: PKIError.missingFile("\(text)x")) {
        try SigningKey(method, publicPath: nil, privatePath: "\(text)x")
      }
    }
    #expect(throws: PKIError.malformed(source: text, reason: "no public key in it (PEM is expected)")) {
      try SigningKey(#require(SignatureMethod.named("RS256")), publicPath: text, privatePath: nil)
    }
    #expect(SignatureMethod.named("none") == nil && SignatureMethod.named("") == nil)
  }
}

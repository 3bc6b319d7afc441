import CLibcrypto

/// SHA-256, fed in pieces. A copy continues by itself.
package struct SHA256: Sendable {
  package static let digestBytes = 32

  private var context = HashContext(EVP_sha256())

  package init() {}

  package static func digest(of bytes: [UInt8]) -> [UInt8] {
    var hash = SHA256()
    hash.update(bytes[...])
    return hash.finish()
  }

  package mutating func update(_ bytes: ArraySlice<UInt8>) {
    if !isKnownUniquelyReferenced(&context) { context = HashContext(copying: context) }
    context.update(bytes)
  }

  package func finish() -> [UInt8] { HashContext(copying: context).finish(byteCount: Self.digestBytes) }
}

/// HMAC with SHA-256.
package enum HMACSHA256 {
  package static func code(of message: [UInt8], key: [UInt8]) -> [UInt8] {
    var count = 0
    let code = [UInt8](unsafeUninitializedCapacity: SHA256.digestBytes) { code, initialized in
      let result = EVP_Q_mac(
        nil, "HMAC", nil, "SHA256", nil, key, key.count, message, message.count, code.baseAddress, code.count, &count)
      precondition(result != nil, "libcrypto cannot compute a hash")
      initialized = count
    }
    return code
  }
}

/// MD5, which some caches use to name their files. Not suitable for secrets.
package enum MD5 {
  private static let digestBytes = 16
  private static let digits = Array("0123456789abcdef".utf8)

  /// Fetched without the property `fips`, so that it is there on machines that restrict cryptography to FIPS, too.
  nonisolated(unsafe) private static let algorithm = EVP_MD_fetch(nil, "MD5", "-fips")

  /// 32 lower-case hex digits.
  package static func hexDigest(of bytes: [UInt8]) -> [UInt8] {
    digest(of: bytes).flatMap { [digits[Int($0 >> 4)], digits[Int($0 & 15)]] }
  }

  package static func digest(of bytes: [UInt8]) -> [UInt8] {
    guard let algorithm else { preconditionFailure("libcrypto has no MD5") }
    let context = HashContext(algorithm)
    context.update(bytes[...])
    return context.finish(byteCount: digestBytes)
  }
}

/// A computation in libcrypto. These calls fail only when there is no memory.
private final class HashContext: @unchecked Sendable {
  private let pointer = EVP_MD_CTX_new()

  init(_ algorithm: OpaquePointer?) { check(EVP_DigestInit_ex(pointer, algorithm, nil)) }

  init(copying other: HashContext) { check(EVP_MD_CTX_copy_ex(pointer, other.pointer)) }

  deinit { EVP_MD_CTX_free(pointer) }

  func update(_ bytes: ArraySlice<UInt8>) {
    bytes.withUnsafeBytes { check(EVP_DigestUpdate(pointer, $0.baseAddress, $0.count)) }
  }

  func finish(byteCount: Int) -> [UInt8] {
    [UInt8](unsafeUninitializedCapacity: byteCount) { bytes, count in
      check(EVP_DigestFinal_ex(pointer, bytes.baseAddress, nil))
      count = byteCount
    }
  }

  private func check(_ result: Int32) { precondition(result == 1, "libcrypto cannot compute a hash") }
}

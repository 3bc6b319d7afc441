import CLibcrypt
import CLibcrypto

/// Password hashes in etcd's form: `$2a$`, the cost in two digits, `$`, 22 characters of salt, 31 of the key. The
/// algorithm comes from the C library.
enum Bcrypt {
  /// bcrypt ignores any further bytes.
  private static let maxPasswordBytes = 72
  private static let saltBytes = 16
  private static let hashBytes = 60
  private static let headBytes = 4
  private static let alphabet = Array("./ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789".utf8)

  /// Whether bcrypt uses the whole password.
  static func covers(_ password: [UInt8]) -> Bool { password.count <= maxPasswordBytes && !password.contains(0) }

  static func isHash(_ bytes: [UInt8]) -> Bool {
    bytes.count == hashBytes && bytes.starts(with: Array("$2".utf8)) && bytes[headBytes - 1] == UInt8(ascii: "$")
      && !bytes.contains(0)
  }

  /// - Parameter cost: 4 to 31.
  static func hash(_ password: [UInt8], cost: Int) -> [UInt8]? {
    var random = SystemRandomNumberGenerator()
    var salt: [UInt8] = []
    var (bits, count) = (0, 0)
    for _ in 0..<saltBytes {
      bits = (bits & 0x3f) << 8 | Int(UInt8.random(in: .min ... .max, using: &random))
      count += 8
      while count >= 6 {
        count -= 6
        salt.append(alphabet[bits >> count & 0x3f])
      }
    }
    salt.append(alphabet[bits << (6 - count) & 0x3f])
    let setting = Array("$2a$\(cost < 10 ? "0" : "")\(cost)$".utf8) + salt
    return derive(password, setting)
  }

  static func matches(_ password: [UInt8], _ hash: [UInt8]) -> Bool {
    guard isHash(hash), !password.contains(0), let derived = derive(password, hash) else { return false }
    return isEqual(derived, hash)
  }

  /// Hashes the password with the cost and the salt of an existing hash or setting.
  private static func derive(_ password: [UInt8], _ setting: [UInt8]) -> [UInt8]? {
    // etcd's `2a` is the C library's `2b`. The library's own `2a` differs for some passwords that are not ASCII.
    let setting = Array("$2b$".utf8) + setting.dropFirst(headBytes) + [0]
    let phrase = password + [0]
    let data = UnsafeMutablePointer<crypt_data>.allocate(capacity: 1)
    let size = MemoryLayout<crypt_data>.size
    memset(data, 0, size)
    defer {
      OPENSSL_cleanse(data, size)
      data.deallocate()
    }
    let result = phrase.withUnsafeBytes { phrase in
      setting.withUnsafeBytes { setting in
        crypt_r(
          phrase.baseAddress!.assumingMemoryBound(to: CChar.self),
          setting.baseAddress!.assumingMemoryBound(to: CChar.self), data)
      }
    }
    guard let result else { return nil }
    let text = UnsafeRawBufferPointer(start: result, count: strlen(result))
    guard text.count == hashBytes else { return nil }
    return Array("$2a$".utf8) + text.dropFirst(headBytes)
  }
}

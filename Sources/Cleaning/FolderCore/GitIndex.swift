import Primitives

/// The paths in git's index, in its versions 2 to 4 (gitformat-index(5)). Running git instead would run the programs that
/// the checkout's configuration names.
package struct GitIndex {
  private static let statusBytes = 40
  private static let hashSizes = [20, 32]

  private var paths: [FolderPath] = []
  /// The lengths of the files when git has last looked at them.
  private var sizes: [UInt32] = []
  /// Whether `git add` has changed it since the last checkout or commit.
  package private(set) var hasStagedChanges = false
  /// The file beside a split index that has its other paths.
  package private(set) var sharedName: String?

  /// Nil if the bytes are not understood. The file does not say how long a hash is, but only one length fits.
  package init?(_ bytes: [UInt8]) {
    guard
      let index = Self.hashSizes.lazy.compactMap({ try? GitIndex(bytes, hashBytes: $0) }).first(where: { _ in true })
    else { return nil }
    self = index
  }

  package var sizesByPath: [FolderPath: UInt32] { Dictionary(zip(paths, sizes)) { first, _ in first } }

  /// Whether git tracks this folder or something below it. A sparse index has whole folders, with a slash at the end.
  package func tracks(below folder: FolderPath) -> Bool {
    let prefix = folder + [slash]
    return paths.contains { $0 == folder || $0.starts(with: prefix) || $0.last == slash && prefix.starts(with: $0) }
  }

  private init(_ bytes: [UInt8], hashBytes: Int) throws {
    var reader = ByteReader(bytes.dropLast(hashBytes))
    func take(_ count: Int) throws -> ArraySlice<UInt8> { try reader.readSlice(count: UInt64(count)) }
    func number(_ count: Int) throws -> Int { try take(count).reduce(0) { $0 << 8 | Int($1) } }
    func require(_ holds: Bool) throws { if !holds { throw DecodingFailure.malformed(offset: 0, "not a git index") } }
    try require(take(4).elementsEqual("DIRC".utf8))
    let (version, count) = (try number(4), try number(4))
    try require((2...4).contains(version))
    for _ in 0..<count {
      let start = try take(Self.statusBytes - 4).startIndex
      sizes.append(UInt32(try number(4)))
      _ = try take(hashBytes)
      let flags = try number(2)
      if flags & 0x4000 != 0 { _ = try take(2) }
      var path: FolderPath = []
      if version == 4 {
        // The path before, without its last bytes. Two bytes of this number are enough for any path.
        let first = try number(1)
        let dropped = first < 0x80 ? first : ((first & 0x7f) + 1) << 7 + (try number(1))
        path = (paths.last ?? []).dropLast(dropped)
      }
      while case let byte = try reader.readByte(), byte != 0 { path.append(byte) }
      try require(min(path.count, 0xfff) == flags & 0xfff)
      if version < 4 { _ = try take((start - reader.offset) & 7) }
      paths.append(path)
    }
    while !reader.isAtEnd {
      let (name, content) = (String(decoding: try take(4), as: UTF8.self), try take(number(4)))
      // An extension with a capital letter is optional.
      try require(name.first?.isUppercase == true || name == "link" || name == "sdir")
      // The cached tree of the top folder has the count -1 when it is out of date.
      if name == "TREE" { hasStagedChanges = content.starts(with: "\0-1".utf8) }
      guard name == "link", content.prefix(hashBytes).contains(where: { $0 != 0 }) else { continue }
      sharedName =
        "sharedindex." + content.prefix(hashBytes).map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
    }
  }
}

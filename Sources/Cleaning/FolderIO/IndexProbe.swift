import CFolders
import FolderCore
import Glibc
import SystemCalls

/// Tells the index of a folder from a file that somebody has left there. Only the content can: an index names the other files.
struct IndexProbe {
  private static let maxReadBytes = 4 << 20
  /// How many names are looked for, and how many of them may come from one folder.
  private static let maxNames = 16
  private static let maxNamesPerFolder = 4
  private static let maxListings = 64
  /// A shorter name may be in any file by chance.
  private static let minNameBytes = 6
  /// An index may have a digest as bytes, of which this many are enough.
  private static let digestBytes = 8
  /// The magic bytes of SQLite, bbolt, LMDB, DuckDB, GDBM and Berkeley DB's trees and hashes, with their offsets.
  private static let magics: [(offset: Int, bytes: [UInt8])] = [
    (0, Array("SQLite format 3".utf8)), (16, [0xed, 0xda, 0x0c, 0xed]), (16, [0xde, 0xc0, 0xef, 0xbe]),
    (8, Array("DUCK".utf8)), (0, [0xcf, 0x9a, 0x57, 0x13]), (12, [0x62, 0x31, 0x05, 0]), (12, [0x61, 0x15, 0x06, 0]),
  ]
  private static let magicBytes = 32
  /// All these databases consist of pages.
  private static let pageBytes = 512
  /// A real database with such a name is about its folder, even if it knows the files only by numbers. So is one
  /// without an extension. `visits.sqlite` has to name the files.
  private static let namesOfIndexes = ["index", "meta", "catalog", "db", "data", "store", "cache", "state"]

  let root: FolderRoot
  let folder: FolderPath

  /// The path of the first candidate that is an index, relative to the folder.
  func index(among candidates: [FolderSample.IndexCandidate]) -> FolderPath? {
    for candidate in candidates {
      let inner = candidate.subfolder.appending(name: candidate.name)
      if isIndex(candidate, at: folder.appending(name: inner)) { return inner }
    }
    return nil
  }

  /// Whether this file of the folder begins like a database. Another user's file is opened only if it is hidden or lies
  /// above the root, because the read would look like a use.
  func isDatabase(_ name: [UInt8], in descriptor: Int32) -> Bool {
    guard let status = try? stat(name.cString, in: descriptor), status.isFile else { return false }
    let hasPages = status.st_size > 0 && status.st_size % Self.pageBytes == 0
    let leavesNoTrace = geteuid() == 0 || geteuid() == status.st_uid
    let isNeverAnEntry = name.first == UInt8(ascii: ".") || folder.starts(with: "..".utf8)
    guard hasPages, leavesNoTrace || isNeverAnEntry else { return false }
    return (try? root.head(of: folder.appending(name: name), maxBytes: Self.magicBytes)).map(Self.hasMagic) ?? false
  }

  private static func hasMagic(_ content: [UInt8]) -> Bool {
    magics.contains { content.dropFirst($0.offset).starts(with: $0.bytes) }
  }

  /// Whether a database above the root names files of the folder.
  func isNamed(in database: FolderPath) -> Bool {
    guard let content = try? content(of: database) else { return false }
    return Self.has(content, anyOf: names(skipping: nil) { !database.lastName.starts(with: $0) })
  }

  /// A database that cannot be read may be one.
  private func isIndex(_ candidate: FolderSample.IndexCandidate, at path: FolderPath) -> Bool {
    let content: [UInt8]
    do { content = try self.content(of: path) } catch { return candidate.isOwnDatabase && !error.isAbsence }
    guard candidate.isOwnDatabase else {
      let skipped = candidate.subfolder.isEmpty ? nil : path.parentPath
      return Self.has(content, anyOf: names(skipping: skipped, where: { FolderSample.isDigest($0[...]) }))
    }
    let isCalledIndex = Self.namesOfIndexes.contains(where: candidate.name.pathText.lowercased().hasPrefix)
    let isPartlyRead = content.count == Self.maxReadBytes
    let hasNoExtension = !candidate.name.dropFirst().contains(UInt8(ascii: "."))
    if Self.hasMagic(content), isCalledIndex || hasNoExtension || isPartlyRead { return true }
    return Self.has(content, anyOf: names(skipping: nil) { !candidate.name.starts(with: $0) })
  }

  /// The beginning of a regular file.
  private func content(of path: FolderPath) throws(SystemError) -> [UInt8] {
    let status = try root.status(path)
    return status.isFile ? try root.head(of: path, maxBytes: min(status.st_size, Self.maxReadBytes)) : []
  }

  private static func has(_ content: [UInt8], anyOf names: @autoclosure () -> [[UInt8]]) -> Bool {
    guard content.count >= minNameBytes else { return false }
    return names().lazy.flatMap(forms).contains { leasehold_contains(content, content.count, $0, $0.count) != 0 }
  }

  /// The names of some files and of folders with a digest, without their extensions. A name such as `app-1.0.jar`, of which
  /// too little would be left, is taken whole.
  private func names(skipping skipped: FolderPath?, where isWanted: ([UInt8]) -> Bool) -> [[UInt8]] {
    var names: [[UInt8]] = []
    var open = [folder]
    for _ in 0..<Self.maxListings where names.count < Self.maxNames {
      guard let path = open.popLast() else { break }
      guard path != skipped, let listing = try? root.list(path) else { continue }
      let limit = names.count + Self.maxNamesPerFolder
      listing.peek { name, isFolder in
        guard name.nameBytes.first != UInt8(ascii: ".") else { return }
        if isFolder, open.count < Self.maxListings, leasehold_is_mount(listing.descriptor, name) == 0 {
          open.append(path.appending(name: name.nameBytes))
        }
        guard names.count < limit else { return }
        let stem = Array(name.nameBytes.prefix { $0 != UInt8(ascii: ".") })
        let sought = stem.count >= Self.minNameBytes ? stem : Array(name.nameBytes)
        let isTelling = sought.count >= Self.minNameBytes && (!isFolder || FolderSample.isDigest(stem[...]))
        if isTelling, isWanted(stem) { names.append(sought) }
      }
    }
    return names
  }

  /// The name as text, and as bytes if it is a digest.
  private static func forms(of name: [UInt8]) -> [[UInt8]] {
    let digits = Array(name.suffix(2 * digestBytes))
    guard digits.count == 2 * digestBytes, let number = UInt64(digits.pathText, radix: 16), number > UInt32.max else {
      return [name]
    }
    return [name, withUnsafeBytes(of: number.bigEndian) { Array($0) }]
  }
}

import Primitives

/// Says where an entry in the trash came from. A file of records is `LHTP`, the version 1, and for each entry:
///
///     path · returns at a hit u8 · locks: count, paths · parts: count, name and path each
package struct TrashRecord: Sendable {
  package static let filePrefix = "paths-"
  package static let fileHead: [UInt8] = Array("LHTP".utf8) + [1]

  package let path: FolderPath
  /// False if its deletion was asked for.
  package let returnsAtHit: Bool
  package private(set) var locks: [FolderPath] = []
  /// In the order of their deletion.
  package private(set) var parts: [(name: String, path: FolderPath)] = []

  package init(_ entry: FolderEntry, parts: [(String, FolderPath)], returnsAtHit: Bool) {
    (path, self.returnsAtHit, locks, self.parts) = (entry.path, returnsAtHit, entry.membership?.locks ?? [], parts)
  }

  package func encoded() -> [UInt8] {
    var writer = ByteWriter()
    writer.writeBytes(Bytes(path))
    writer.writeBool(returnsAtHit)
    writer.writeCount(locks.count)
    for lock in locks { writer.writeBytes(Bytes(lock)) }
    writer.writeCount(parts.count)
    for part in parts {
      writer.writeText(part.name)
      writer.writeBytes(Bytes(part.path))
    }
    return writer.bytes
  }

  /// The records up to the first one that is cut off or not valid.
  package static func all(in file: [UInt8]) -> [TrashRecord] {
    guard file.starts(with: fileHead) else { return [] }
    var (reader, records) = (ByteReader(Array(file.dropFirst(fileHead.count))), [TrashRecord]())
    while let record = try? TrashRecord(&reader) { records.append(record) }
    return records
  }

  private init(_ reader: inout ByteReader) throws(DecodingFailure) {
    (path, returnsAtHit) = (try Self.path(&reader), try reader.readBool())
    for _ in 0..<(try reader.readCount()) { locks.append(try Self.path(&reader)) }
    for _ in 0..<(try reader.readCount(minimumSize: 2)) {
      parts.append((try Self.path(&reader).pathText, try Self.path(&reader)))
    }
    if parts.isEmpty || parts.contains(where: { $0.name.utf8.contains(slash) }) {
      throw .malformed(offset: reader.offset, "not valid parts")
    }
  }

  /// Other users may be able to write the file, so no path may lead out of the folder.
  private static func path(_ reader: inout ByteReader) throws(DecodingFailure) -> FolderPath {
    let path = try reader.readBytes().array
    let names = path.split(separator: slash, omittingEmptySubsequences: false)
    guard !path.contains(0), !names.contains(where: { "..".utf8.starts(with: $0) }) else {
      throw .malformed(offset: reader.offset, "not a valid path")
    }
    return path
  }
}

import Primitives

/// A read by Leasehold that has set a file's access time, with the time that the file had before.
///
/// As bytes: the inode as a varint · both times as signed varints · a flag · the path with its length.
package struct OwnRead: Equatable, Sendable {
  package let inode: UInt64
  /// The access time that the read has set.
  package let atMilliseconds: Int64
  private let formerAccessMilliseconds: Int64
  private let wasReadSinceChange: Bool
  /// See `FileTimes.ownRead`. It is not stored.
  private var hidingReadMilliseconds: Int64

  package init(inode: UInt64, atMilliseconds: Int64, before: FileTimes) {
    self.inode = inode
    self.atMilliseconds = atMilliseconds
    formerAccessMilliseconds = before.accessed
    wasReadSinceChange = before.isReadSinceChange
    hidingReadMilliseconds = before.ownRead
  }

  /// Takes this read out of the file's times. A later read has set another access time, and so counts.
  package func undo(in times: inout FileTimes, _ recording: FileTimes.Recording) {
    guard times.accessed == atMilliseconds else { return }
    times.accessed = formerAccessMilliseconds
    times.isReadSinceChange = times.isReadSinceChange && wasReadSinceChange
    if recording == .daily { times.ownRead = hidingReadMilliseconds }
  }

  /// The same read, after a client's read that `relatime` has hidden behind it. Nil if it has one already.
  package func followedByUse(atMilliseconds use: Int64) -> OwnRead? {
    guard formerAccessMilliseconds < atMilliseconds else { return nil }
    let times = FileTimes(modified: 0, accessed: max(use, atMilliseconds), changed: 0, isReadSinceChange: true)
    return OwnRead(inode: inode, atMilliseconds: atMilliseconds, before: times)
  }

  package func encode(of path: FolderPath, into writer: inout ByteWriter) {
    writer.writeVarint(inode)
    writer.writeSigned(atMilliseconds)
    writer.writeSigned(formerAccessMilliseconds)
    writer.writeBool(wasReadSinceChange)
    writer.writeBytes(Bytes(path))
  }

  /// Decodes a read of an earlier process, behind which clients may have read the file unseen.
  package static func decode(from reader: inout ByteReader) throws(DecodingFailure) -> (read: OwnRead, path: FolderPath)
  {
    let inode = try reader.readVarint()
    let at = try time(from: &reader)
    var before = FileTimes(modified: 0, accessed: try time(from: &reader), changed: 0)
    before.isReadSinceChange = try reader.readBool()
    before.ownRead = at
    return (OwnRead(inode: inode, atMilliseconds: at, before: before), FolderPath(try reader.readSlice()))
  }

  /// Sums of times within this range cannot overflow.
  private static let maxTimeMilliseconds: UInt64 = 1 << 51

  private static func time(from reader: inout ByteReader) throws(DecodingFailure) -> Int64 {
    let time = try reader.readSigned()
    guard time.magnitude <= maxTimeMilliseconds else { throw .malformed(offset: reader.offset, "an impossible time") }
    return time
  }
}

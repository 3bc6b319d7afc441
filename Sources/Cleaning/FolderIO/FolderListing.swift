import CFolders
import Glibc
import SystemCalls

/// The names in an open folder, other than `.` and `..`. They are read in batches, or all at once if they are to be sorted.
final class FolderListing {
  private static let bufferBytes = 32 << 10
  private static let buffersPerBatch = 4
  /// The offsets of `d_reclen` and `d_name` in `linux_dirent64`.
  private static let (lengthOffset, nameOffset) = (16, 19)

  let descriptor: Int32
  private var buffers: [UnsafeMutableRawPointer] = []
  private var names: [UnsafePointer<CChar>] = []
  /// The first bytes of the names.
  private var initials: UInt128 = 0
  private var position = 0
  private var isAtEnd = false

  /// Closes the descriptor in the end.
  init(_ descriptor: Int32, isSorted: Bool = false) throws(SystemError) {
    guard descriptor >= 0 else { throw SystemError() }
    self.descriptor = descriptor
    try read(buffers: isSorted ? .max : Self.buffersPerBatch)
    if isSorted { names.sort { strcmp($0, $1) < 0 } }
  }

  deinit {
    for buffer in buffers { buffer.deallocate() }
    close(descriptor)
  }

  /// The name is valid until the next call.
  func next() throws(SystemError) -> UnsafePointer<CChar>? {
    if position == names.count, !isAtEnd { try read(buffers: Self.buffersPerBatch) }
    guard position < names.count else { return nil }
    position += 1
    return names[position - 1]
  }

  /// False if the folder certainly lacks the first name of this sign. It spares a system call. Call it before `next`.
  func mayHave(_ path: String) -> Bool {
    guard isAtEnd, let first = path.utf8.first, first != UInt8(ascii: "="), !path.utf8.starts(with: "../".utf8) else {
      return true
    }
    guard initials & Self.bit(first) != 0 else { return false }
    return path.withCString { wanted in
      let count = Int(strcspn(wanted, "/*"))
      return names.contains { $0[0] == wanted[0] && strncmp($0, wanted, count) == 0 }
    }
  }

  private static func bit(_ byte: UInt8) -> UInt128 { 1 << (byte & 127) }

  private func read(buffers count: Int) throws(SystemError) {
    (names, position) = ([], 0)
    for index in 0..<count {
      if index == buffers.count { buffers.append(.allocate(byteCount: Self.bufferBytes, alignment: 8)) }
      let bytes = leasehold_list(descriptor, buffers[index], Self.bufferBytes)
      guard bytes >= 0 else { throw SystemError() }
      if bytes == 0 { return isAtEnd = true }
      var offset = 0
      while offset < bytes {
        let name = (buffers[index] + offset + Self.nameOffset).assumingMemoryBound(to: CChar.self)
        if strcmp(name, ".") != 0, strcmp(name, "..") != 0 {
          names.append(name)
          initials |= Self.bit(UInt8(truncatingIfNeeded: name[0]))
        }
        offset += Int(buffers[index].load(fromByteOffset: offset + Self.lengthOffset, as: UInt16.self))
      }
    }
  }
}

import CFolders
import Glibc
import SystemCalls

/// The names in an open folder, other than `.` and `..`. They are read in batches.
final class FolderListing {
  enum Order {
    case listed
    /// As listed, with a batch that is large enough to show the end of a small folder.
    case sample
    /// Within each batch. The disk has its inodes in this order.
    case inodes
    /// All names are one batch.
    case names
  }

  /// The names of one batch, which another thread can take over.
  final class Batch: @unchecked Sendable {
    fileprivate var buffers: [UnsafeMutableRawPointer] = []
    fileprivate var names: [UnsafePointer<CChar>] = []

    deinit { for buffer in buffers { buffer.deallocate() } }
  }

  private static let bufferBytes = 32 << 10
  private static let buffersPerBatch = 32
  private static let buffersPerSample = 2
  /// The offsets of `d_reclen`, `d_type` and `d_name` in `linux_dirent64`.
  private static let lengthOffset = 16
  private static let typeOffset = 18
  private static let nameOffset = 19

  let descriptor: Int32
  private let order: Order
  private var buffers: [UnsafeMutableRawPointer] = []
  private var names: [UnsafePointer<CChar>] = []
  /// The first bytes of the names.
  private var initials: UInt128 = 0
  private var position = 0
  private(set) var isAtEnd = false

  /// Closes the descriptor in the end.
  init(_ descriptor: Int32, order: Order = .listed) throws(SystemError) {
    guard descriptor >= 0 else { throw SystemError() }
    (self.descriptor, self.order) = (descriptor, order)
    try readBatch()
  }

  /// Has only the names of a batch that another listing of this folder has read. Closes the descriptor in the end.
  init(_ descriptor: Int32, takingOver batch: Batch) {
    self.descriptor = descriptor
    order = .inodes
    buffers = exchange(&batch.buffers, with: [])
    names = exchange(&batch.names, with: [])
    isAtEnd = true
  }

  deinit {
    for buffer in buffers { buffer.deallocate() }
    close(descriptor)
  }

  /// Whether `next` has to read more names.
  var isBetweenBatches: Bool { position == names.count && !isAtEnd }

  /// Reads the next batch for somebody else. The present batch stays with this listing.
  func takeBatch() throws(SystemError) -> Batch {
    let batch = Batch()
    let ownPosition = position
    func swapBatches() {
      swap(&buffers, &batch.buffers)
      swap(&names, &batch.names)
    }
    swapBatches()
    defer {
      swapBatches()
      position = ownPosition
    }
    try readBatch()
    return batch
  }

  /// Calls `body` for each name of the first batch, without using it up. Call it before `next`.
  func peek(_ body: (_ name: UnsafePointer<CChar>, _ isFolder: Bool) -> Void) {
    for name in names { body(name, isFolder(name)) }
  }

  /// `name` must be from the present batch.
  func isFolder(_ name: UnsafePointer<CChar>) -> Bool {
    let type = Int(name[Self.typeOffset - Self.nameOffset])
    // Some file systems do not put the type into their listings.
    return type == DT_UNKNOWN ? (try? stat(name, in: descriptor))?.isFolder == true : type == DT_DIR
  }

  /// The name is valid until the next call.
  func next() throws(SystemError) -> UnsafePointer<CChar>? {
    while position == names.count, !isAtEnd { try readBatch() }
    guard position < names.count else { return nil }
    position += 1
    return names[position - 1]
  }

  /// False if the folder certainly lacks the first name of this sign. It spares a system call. Call it before `next`.
  func mayHave(_ path: String) -> Bool {
    guard isAtEnd, let first = path.utf8.first, first != UInt8(ascii: "="), !FolderRoot.isWildcard(first) else {
      return true
    }
    if first == UInt8(ascii: "."), path.hasPrefix("../") { return true }
    if first == UInt8(ascii: "!") { return true }
    guard initials & Self.bit(first) != 0 else { return false }
    return path.withCString { wanted in
      let count = Int(strcspn(wanted, "/*"))
      return names.contains { $0[0] == wanted[0] && strncmp($0, wanted, count) == 0 }
    }
  }

  private static func bit(_ byte: UInt8) -> UInt128 { 1 << (byte & 127) }

  private func readBatch() throws(SystemError) {
    switch order {
    case .listed: try read(buffers: 1)
    case .sample: try read(buffers: Self.buffersPerSample)
    case .names:
      try read(buffers: .max)
      names.sort { strcmp($0, $1) < 0 }
    case .inodes:
      try read(buffers: Self.buffersPerBatch)
      sortByInodes()
    }
  }

  private func sortByInodes() {
    func inode(_ name: UnsafePointer<CChar>) -> UInt64 {
      UnsafeRawPointer(name - Self.nameOffset).load(as: UInt64.self)
    }
    names.sort { inode($0) < inode($1) }
  }

  private func read(buffers count: Int) throws(SystemError) {
    (names, position) = ([], 0)
    for index in 0..<count {
      if index == buffers.count { buffers.append(.allocate(byteCount: Self.bufferBytes, alignment: 8)) }
      let bytes = leasehold_list(descriptor, buffers[index], Self.bufferBytes)
      guard bytes >= 0 else { throw SystemError() }
      if bytes == 0 {
        isAtEnd = true
        return
      }
      var offset = 0
      while offset < bytes {
        let name = (buffers[index] + offset + Self.nameOffset).assumingMemoryBound(to: CChar.self)
        if name[0] != UInt8(ascii: ".") || strcmp(name, ".") != 0 && strcmp(name, "..") != 0 {
          names.append(name)
          initials |= Self.bit(UInt8(truncatingIfNeeded: name[0]))
        }
        offset += Int(buffers[index].load(fromByteOffset: offset + Self.lengthOffset, as: UInt16.self))
      }
    }
  }
}

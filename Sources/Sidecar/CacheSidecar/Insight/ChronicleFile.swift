import Glibc
import HostSupport
import InsightCore

/// The file with a cache's chronicle, a ring of blocks (`ChronicleBlock`). It grows up to its full size and stays there.
/// Nothing is synced: a crash of the machine may cost the last half minute, a crash of the process the last second.
final class ChronicleFile: Sendable {
  struct Failure: Error, CustomStringConvertible {
    var description: String
  }

  private static let blocksPerRead = 256

  private let descriptor: Int32
  /// The newest block of an earlier run; 0 without one.
  let lastNumber: UInt64
  let ringCount: UInt32

  /// Finds the newest block. A file of a later version is refused, and stays as it is.
  init(path: String) throws(Failure) {
    let descriptor = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0o600)
    guard descriptor >= 0 else { throw Failure(description: "\(path): \(describe(errno))") }
    var newest: ChronicleBlock?
    var position: Int64 = 0
    while true {
      let blocks = Self.blocks(descriptor, at: position, Self.blocksPerRead)
      for block in blocks {
        switch block {
        case .success(let block): if block.number > newest?.number ?? 0 { newest = block }
        case .failure(.unknownVersion(let version)):
          close(descriptor)
          throw Failure(
            description: "\(path) has format version \(version), which this program does not know: use the program "
              + "that wrote it, or a later one, or remove the file")
        case .failure: break
        }
      }
      if blocks.count < Self.blocksPerRead { break }
      position += Int64(blocks.count * ChronicleBlock.byteCount)
    }
    self.descriptor = descriptor
    lastNumber = newest?.number ?? 0
    ringCount = newest?.ringCount ?? ChronicleBlock.standardRingCount
  }

  deinit { close(descriptor) }

  /// Returns fewer blocks at the end of the file.
  private static func blocks(
    _ descriptor: Int32, at offset: Int64, _ count: Int
  ) -> [Result<ChronicleBlock, ChronicleBlock.Problem>] {
    let size = ChronicleBlock.byteCount
    var bytes = [UInt8](repeating: 0, count: count * size)
    var filled = 0
    while filled < bytes.count {
      let got = bytes[filled...].withUnsafeMutableBytes {
        pread(descriptor, $0.baseAddress, $0.count, off_t(offset) + off_t(filled))
      }
      if got < 0, errno == EINTR { continue }
      guard got > 0 else { break }
      filled += got
    }
    return stride(from: 0, to: filled - size + 1, by: size).map { start in
      Result { () throws(ChronicleBlock.Problem) in try ChronicleBlock(decoding: bytes[start..<start + size]) }
    }
  }

  /// Returns a description of the error, or nil on success.
  func write(_ blocks: [ChronicleBlock]) -> String? {
    for block in blocks {
      let bytes = block.encoded()
      var written = 0
      while written < bytes.count {
        let count = bytes[written...].withUnsafeBytes {
          pwrite(descriptor, $0.baseAddress, $0.count, off_t(block.offset) + off_t(written))
        }
        if count < 0, errno == EINTR { continue }
        guard count > 0 else { return describe(errno) }
        written += count
      }
    }
    return nil
  }

  /// Calls `body` with the blocks from this one back, for as long as it returns true.
  func readBack(from newest: UInt64, _ body: (ChronicleBlock) -> Bool) {
    let step = UInt64(Self.blocksPerRead)
    var last = newest
    while last > 0, newest - last < UInt64(ringCount) {
      let earlier = last - min(last, step)
      var blocks: [ChronicleBlock] = []
      read(from: earlier + 1, through: last) { blocks.append($0) }
      guard blocks.reversed().allSatisfy(body) else { return }
      last = earlier
    }
  }

  /// Calls `body` with the blocks of these numbers that are still there, the oldest first. There may be 64 MiB.
  func read(from first: UInt64 = 1, through last: UInt64, _ body: (ChronicleBlock) -> Void) {
    var next = max(first, last >= UInt64(ringCount) ? last - UInt64(ringCount) + 1 : 1)
    while next <= last {
      // A read ends where the ring begins anew.
      let place = next % UInt64(ringCount)
      let count = min(last - next + 1, UInt64(ringCount) - place, UInt64(Self.blocksPerRead))
      let offset = Int64(place) * Int64(ChronicleBlock.byteCount)
      for case .success(let block) in Self.blocks(descriptor, at: offset, Int(count))
      where block.number >= next && block.number <= last {
        body(block)
      }
      next += count
    }
  }
}

import Glibc

/// Where the blocks of a file are, and which of them a snapshot or a clone has too, as the ioctl FIEMAP reports it.
struct FileExtents {
  /// Linux's FS_IOC_FIEMAP and FIEMAP_EXTENT_SHARED, which Glibc lacks.
  private static let request: UInt = 0xc020_660b
  private static let sharedFlag: UInt64 = 0x2000
  /// The first extents stand for all of a file that has more.
  private static let maxCount: Int = 64
  /// `struct fiemap` and `struct fiemap_extent` in words of 64 bits, and the places of their fields.
  private static let headWords: Int = 4
  private static let extentWords: Int = 7
  private static let rangeWord: Int = 1
  private static let foundCountWord: Int = 2
  private static let capacityWord: Int = 3
  private static let addressWord: Int = 1
  private static let lengthWord: Int = 2
  private static let flagsWord: Int = 5

  private(set) var bytes: UInt64 = 0
  private(set) var sharedBytes: UInt64 = 0
  /// A place on the disk. It is the same for a file and its clones.
  private(set) var firstSharedAddress: UInt64?

  /// Nil if the file system does not tell, as ZFS does not.
  init?(of file: Int32) {
    var words: [UInt64] = Array(repeating: 0, count: Self.headWords + Self.maxCount * Self.extentWords)
    words[Self.rangeWord] = .max
    words[Self.capacityWord] = UInt64(Self.maxCount)
    let result: Int32 = words.withUnsafeMutableBytes { buffer in
      buffer.baseAddress.map { ioctl(file, Self.request, $0) } ?? -1
    }
    guard result == 0 else { return nil }
    // The count is the upper half of its word, on the little-endian processors that Leasehold runs on.
    let count: Int = min(Self.maxCount, Int(words[Self.foundCountWord] >> 32))
    for index in 0..<count {
      let start: Int = Self.headWords + index * Self.extentWords
      let length: UInt64 = words[start + Self.lengthWord]
      bytes &+= length
      guard words[start + Self.flagsWord] & Self.sharedFlag != 0 else { continue }
      sharedBytes &+= length
      firstSharedAddress = firstSharedAddress ?? words[start + Self.addressWord]
    }
  }
}

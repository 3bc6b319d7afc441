import FolderCore
import Glibc
import Primitives
import SystemCalls

/// The reads by which Leasehold has set access times in a folder. They are stored in that folder, because `clean`, a janitor
/// and a watch all judge the same times. The file exists only after such a read.
///
/// The file: `LHOR` · version u8 · the bytes of its reads when it was last written anew, as u64 · each `OwnRead`. Of several
/// for one inode, the last counts.
struct OwnReadFile: Sendable {
  static let name = FolderRules.ownPrefix + "reads"

  private static let magic = Array("LHOR".utf8) + [1]
  private static let maxBytes = 512 << 20
  private static let maxReads = 2_000_000
  /// A larger file is written anew whenever it has doubled.
  private static let smallBytes = 64 << 10

  /// By inode.
  private(set) var reads: [UInt64: OwnRead] = [:]
  /// The reads that the file lacks, as on a full disk.
  private var unwritten = ByteWriter()
  /// Open from a read until the next `store`.
  private var descriptor: Int32?
  /// See the format. Nil if nothing can be appended: the file is absent, damaged, or of a later version.
  private var rewrittenBytes: Int?

  /// What cannot be read of the file counts as absent, so those reads look like uses.
  init(in root: FolderRoot) {
    guard let file = try? Self.open(in: root, O_RDONLY) else { return }
    defer { close(file) }
    guard let content = try? Self.content(of: file) else { return }
    var reads: [UInt64: OwnRead] = [:]
    rewrittenBytes = Self.forEachRead(in: content) { read, _ in reads[read.inode] = read }
    self.reads = reads
  }

  /// Writes the read at once, so that it outlasts a kill. If that fails, `store` tries again and reports it.
  mutating func add(_ read: OwnRead, of path: FolderPath, in root: FolderRoot) {
    if reads.count >= Self.maxReads { reads = [:] }
    if unwritten.count >= Self.maxBytes { unwritten = ByteWriter() }
    reads[read.inode] = read
    let hasFailed = unwritten.count > 0
    read.encode(of: path, into: &unwritten)
    if !hasFailed { try? write(in: root, mayShrink: false) }
  }

  /// Writes what is left, and closes the file.
  mutating func store(in root: FolderRoot) throws(SystemError) {
    guard descriptor != nil || unwritten.count > 0 else { return }
    defer { closeFile() }
    try write(in: root, mayShrink: true)
  }

  mutating func closeFile() { if let file = descriptor.take() { close(file) } }

  private mutating func write(in root: FolderRoot, mayShrink: Bool) throws(SystemError) {
    let file = if let descriptor { descriptor } else { try Self.open(in: root, O_RDWR | O_APPEND | O_CREAT) }
    descriptor = file
    let sizeBytes = try Self.status(of: file).st_size
    if sizeBytes == 0 { root.shareWithWriters(file, ownerMode: S_IRUSR | S_IWUSR) }
    guard let rewrittenBytes, sizeBytes > 0 else { return try rewrite(file, in: root) }
    let hasDoubled = sizeBytes > Self.smallBytes && sizeBytes / 2 > rewrittenBytes
    if mayShrink, hasDoubled { return try rewrite(file, in: root) }
    try Self.append(unwritten.bytes, to: file, sizeBytes: sizeBytes)
    unwritten = ByteWriter()
  }

  /// Keeps the reads whose access times the files still have. It works in place, so that it needs no room on a full disk.
  private mutating func rewrite(_ file: Int32, in root: FolderRoot) throws(SystemError) {
    var kept = ByteWriter()
    var shown: Set<UInt64> = []
    for content in [try Self.content(of: file), Self.header(readBytes: 0) + unwritten.bytes] {
      _ = Self.forEachRead(in: content) { read, path in
        guard let status = try? root.status(path), status.identity.inode == read.inode else { return }
        guard status.times.accessed == read.atMilliseconds else { return }
        read.encode(of: path, into: &kept)
        shown.insert(read.inode)
      }
    }
    reads = reads.filter { shown.contains($0.key) }
    guard ftruncate(file, 0) == 0 else { throw SystemError() }
    rewrittenBytes = nil
    unwritten = kept
    try Self.append(Self.header(readBytes: kept.count) + kept.bytes, to: file, sizeBytes: 0)
    rewrittenBytes = kept.count
    unwritten = ByteWriter()
  }

  // MARK: Bytes

  private static func header(readBytes: Int) -> [UInt8] {
    var writer = ByteWriter()
    writer.bytes = magic
    writer.writeFixed(UInt64(readBytes))
    return writer.bytes
  }

  /// Returns the number in the header; nil if the content is damaged. The reads in front of the damage are visited.
  private static func forEachRead(in content: [UInt8], _ body: (OwnRead, FolderPath) -> Void) -> Int? {
    guard content.starts(with: magic) else { return nil }
    var reader = ByteReader(content.dropFirst(magic.count))
    guard let readBytes = try? reader.readFixed(UInt64.self) else { return nil }
    while !reader.isAtEnd {
      guard let one = try? OwnRead.decode(from: &reader) else { return nil }
      body(one.read, one.path)
    }
    return readBytes <= content.count ? Int(readBytes) : nil
  }

  // MARK: The file

  /// Refuses a link or a pipe, which any writer of the folder can put at this name.
  private static func open(in root: FolderRoot, _ flags: Int32) throws(SystemError) -> Int32 {
    let file = openat(root.descriptor, name, flags | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC, 0o600)
    guard file >= 0 else { throw SystemError() }
    if let status = try? status(of: file), status.isFile, status.st_nlink == 1 { return file }
    close(file)
    throw SystemError(EEXIST)
  }

  private static func status(of file: Int32) throws(SystemError) -> stat {
    var status = stat()
    guard fstat(file, &status) == 0 else { throw SystemError() }
    return status
  }

  private static func content(of file: Int32) throws(SystemError) -> [UInt8] {
    var bytes = [UInt8](repeating: 0, count: min(try status(of: file).st_size, maxBytes))
    let count = pread(file, &bytes, bytes.count, 0)
    guard count >= 0 else { throw SystemError() }
    bytes.removeLast(bytes.count - count)
    return bytes
  }

  /// Appends all of the bytes or none. `sizeBytes` is the size of the file.
  private static func append(_ bytes: [UInt8], to file: Int32, sizeBytes: Int) throws(SystemError) {
    let count = Glibc.write(file, bytes, bytes.count)
    guard count >= 0 else { throw SystemError() }
    guard count < bytes.count else { return }
    throw ftruncate(file, sizeBytes) == 0 ? SystemError(ENOSPC) : SystemError()
  }
}

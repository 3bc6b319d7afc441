import Foundation
import Hummingbird
import LeaseholdClient
import NIOPosix
import _NIOFileSystem

/// One file for each key. Other files in the folder are never touched.
struct Files: BlobStore {
  private static let suffix = ".cached-blob"
  private static let draftSuffix = ".cached-draft"
  private static let plainCharacters = CharacterSet.alphanumerics.union(["-", "_", ".", "~"])
  private static let maxNameBytes = 240
  private static let chunkBytes = 128 << 10

  private let root: String
  private let system = FileSystem.shared
  private let threads = NIOThreadPool.singleton

  init(root: String) throws {
    self.root = root
    try FileManager.default.createDirectory(atPath: root, withIntermediateDirectories: true)
    for name in try FileManager.default.contentsOfDirectory(atPath: root) where name.hasSuffix(Self.draftSuffix) {
      // A replica that is still writing holds the lock of its draft.
      guard let draft = Foundation.FileHandle(forReadingAtPath: "\(root)/\(name)") else { continue }
      if flock(draft.fileDescriptor, LOCK_SH | LOCK_NB) == 0 { unlink("\(root)/\(name)") }
      try draft.close()
    }
  }

  /// A name that belongs to these blobs, and so outlives a container.
  func name() throws -> String {
    let file = "\(root)/.subscriber"
    if access(file, F_OK) != 0 { try "server-\(UUID())".write(toFile: file, atomically: true, encoding: .utf8) }
    return try String(contentsOfFile: file, encoding: .utf8).trimmingCharacters(in: .newlines)
  }

  func key(of request: Request) throws -> String {
    if let key = request.uri.path.dropFirst().removingPercentEncoding, path(key) != nil { return key }
    throw HTTPError(.badRequest, message: "a key is UTF-8, and has 1 to \(Self.maxNameBytes) bytes when encoded")
  }

  /// The encoding leaves no slash, so no key leads out of the folder.
  private func path(_ key: String) -> String? {
    guard let name = key.addingPercentEncoding(withAllowedCharacters: Self.plainCharacters) else { return nil }
    return (1...Self.maxNameBytes).contains(name.utf8.count) ? "\(root)/\(name)\(Self.suffix)" : nil
  }

  /// The body keeps its file open, so neither a deletion nor an upload damages a download.
  func read(_ key: String) async throws -> ResponseBody? {
    guard let path = path(key) else { return nil }
    return try await threads.runIfActive {
      guard let file = Foundation.FileHandle(forReadingAtPath: path) else { return nil }
      let size = Int(try file.seekToEnd())
      try file.seek(toOffset: 0)
      return ResponseBody(contentLength: size) { writer in
        while let chunk = try await threads.runIfActive({ try file.read(upToCount: Self.chunkBytes) }) {
          try await writer.write(ByteBuffer(bytes: chunk))
        }
        try await writer.finish(nil)
      }
    }
  }

  /// The blob appears only when it is complete.
  func write(_ body: RequestBody, to key: String) async throws {
    guard let path = path(key) else { throw HTTPError(.badRequest) }
    let draft = FilePath("\(root)/\(UUID())\(Self.draftSuffix)")
    do {
      try await system.withFileHandle(forWritingAt: draft, options: .modifyFile(createIfNecessary: true)) { file in
        try await file.withUnsafeDescriptor { if flock($0.rawValue, LOCK_EX) != 0 { throw Errno(rawValue: errno) } }
        _ = try await file.withBufferedWriter { try await $0.write(contentsOf: body) }
        try await file.synchronize()
        try await threads.runIfActive { if rename(draft.string, path) != 0 { throw Errno(rawValue: errno) } }
      }
    } catch {
      try await system.removeItem(at: draft)
      throw error
    }
  }

  func forEachBlob(_ visit: @Sendable (StoredBlob) async throws -> Void) async throws {
    try await system.withDirectoryHandle(atPath: FilePath(root)) { folder in
      for try await files in folder.listContents().batched() {
        let names = files.map(\.name.string).filter { $0.hasSuffix(Self.suffix) }
        let keys = names.compactMap { $0.dropLast(Self.suffix.count).removingPercentEncoding }
        for blob in try await threads.runIfActive({ try keys.compactMap(look) }) { try await visit(blob) }
      }
    }
  }

  func blob(forKey key: String) async throws -> StoredBlob? { try await threads.runIfActive { try look(at: key) } }

  private func look(at key: String) throws -> StoredBlob? {
    guard let path = path(key) else { return nil }
    var info = stat()
    guard stat(path, &info) == 0 else { if errno == ENOENT { return nil } else { throw Errno(rawValue: errno) } }
    return StoredBlob(key: key, size: info.st_size, written: Date(timeIntervalSince1970: Double(info.st_mtim.tv_sec)))
  }

  func deleteBlob(forKey key: String) async throws {
    guard let path = path(key) else { return }
    try await threads.runIfActive { if unlink(path) != 0 { throw Errno(rawValue: errno) } }
  }

  func diskSpace() async throws -> DiskSpace? {
    try await threads.runIfActive {
      var disk = statvfs()
      guard statvfs(root, &disk) == 0 else { throw Errno(rawValue: errno) }
      return DiskSpace(freeBytes: Int(disk.f_bavail * disk.f_frsize), totalBytes: Int(disk.f_blocks * disk.f_frsize))
    }
  }
}

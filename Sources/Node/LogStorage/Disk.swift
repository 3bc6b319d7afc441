import Glibc

/// The file system operations that the log needs. A protocol, so that tests can run the same log on a disk that loses
/// unsynced data. The log calls it twice per batch: dynamic dispatch costs nothing compared with an fdatasync.
package protocol Disk: Sendable {
  /// The names in a directory, in no particular order.
  func list(_ directory: String) throws(DiskFailure) -> [String]
  /// Creates a directory (mode 0700) unless it exists. Durable after `syncDirectory` of its parent.
  func createDirectory(_ path: String) throws(DiskFailure)
  /// Opens for reading and writing. `create` makes a new, empty file (mode 0600) and replaces an existing one.
  func open(_ path: String, create: Bool) throws(DiskFailure) -> any DiskFile
  func rename(_ path: String, to newPath: String) throws(DiskFailure)
  func remove(_ path: String) throws(DiskFailure)
  /// Removes a large file in small steps, so that others can use the disk meanwhile. After a crash, a part of the file
  /// may be left.
  func removeInSteps(_ path: String) throws(DiskFailure)
  /// Makes creations, renames and removals in this directory durable.
  func syncDirectory(_ path: String) throws(DiskFailure)
}

extension Disk {
  package func removeInSteps(_ path: String) throws(DiskFailure) { try remove(path) }
}

/// An open file. Used by one thread at a time.
package protocol DiskFile: Sendable {
  func size() throws(DiskFailure) -> Int
  /// Writes all of `bytes`.
  func write(_ bytes: UnsafeRawBufferPointer, at offset: Int) throws(DiskFailure)
  /// Reads the whole file.
  func readAll() throws(DiskFailure) -> [UInt8]
  /// Allocates the range and writes zeros into it.
  func fillWithZeros(_ range: Range<Int>) throws(DiskFailure)
  /// Makes the content durable, with the metadata needed to read it (fdatasync).
  func sync() throws(DiskFailure)
  func close()
}

extension DiskFile {
  package func write(_ bytes: [UInt8], at offset: Int) throws(DiskFailure) { try write(bytes[...], at: offset) }

  package func write(_ bytes: ArraySlice<UInt8>, at offset: Int) throws(DiskFailure) {
    let result = bytes.withUnsafeBytes { buffer -> DiskFailure? in
      do throws(DiskFailure) {
        try write(buffer, at: offset)
        return nil
      } catch {
        return error
      }
    }
    if let result { throw result }
  }
}

/// A failed operation of the operating system.
package struct DiskFailure: Error, Hashable, Sendable, CustomStringConvertible {
  /// The operation as an infinitive: "write", "sync".
  package var operation: String
  package var path: String
  /// errno.
  package var code: Int32

  package init(operation: String, path: String, code: Int32) {
    self.operation = operation
    self.path = path
    self.code = code
  }

  package var isOutOfSpace: Bool { code == ENOSPC || code == EDQUOT }

  package var description: String { "cannot \(operation) \(path): \(String(cString: strerror(code)))" }
}

import LogStorage
import Primitives
import Synchronization

/// A disk that loses unsynced data, behind a cache like Linux': a sync writes only what was written since the last one, even
/// if that one has failed. Each operation that changes something has a number, and a power failure can be set
/// for one of them. After `losePower` the disk has a content that is possible on a real one: everything that was
/// synced; of the rest nothing, or (with tearing) any selection of sectors and directory changes.
package final class SimulatedDisk: Disk {
  private final class File {
    var durable: [UInt8] = []
    var content: [UInt8] = []
    /// Changes since the last sync.
    var writes: [(offset: Int, bytes: [UInt8])] = []

    /// Small, so that the small segments of tests have several.
    static let pageBytes = 1_024

    /// Copies the pages with changes to the disk. After an error some of them are lost, and the others are there.
    func writeBack(losing isLost: (_ page: Int) -> Bool = { _ in false }) {
      durable += [UInt8](repeating: 0, count: max(0, content.count - durable.count))
      for write in writes where !write.bytes.isEmpty {
        for page in write.offset / Self.pageBytes...(write.offset + write.bytes.count - 1) / Self.pageBytes
        where !isLost(page) {
          let range = page * Self.pageBytes..<min((page + 1) * Self.pageBytes, content.count)
          durable.replaceSubrange(range, with: content[range])
        }
      }
      writes = []
    }
  }

  /// A directory's names. A change is a name with its file afterwards.
  private struct Directory {
    var durable: [String: File] = [:]
    var content: [String: File] = [:]
    var changes: [[(name: String, file: File?)]] = []
  }

  private struct State {
    var directories: [String: Directory] = [:]
    var operations = 0
    var crashAt = Int.max
    var failure: (atOperation: Int, code: Int32)?
    /// Chooses the pages that a failed sync loses; nil: the pages stay dirty.
    var lossSeed: UInt64?
    var isDown = false
  }

  package static let powerIsOff: Int32 = 5
  private static let inputOutputError: Int32 = 5

  private nonisolated(unsafe) var state = State()
  private let lock = Mutex(())

  package init() {}

  /// The number of operations so far.
  package var operations: Int { withState { $0.operations } }

  package func crash(atOperation number: Int) { withState { $0.crashAt = number } }

  /// Makes one operation fail with an error of the operating system.
  package func fail(atOperation number: Int, code: Int32) { withState { $0.failure = (number, code) } }

  /// Makes one operation fail with an I/O error. If it is a sync, about half of its pages do not reach the disk.
  package func loseWrites(atOperation number: Int, seed: UInt64) {
    withState { state in
      state.failure = (number, Self.inputOutputError)
      state.lossSeed = seed
    }
  }

  /// The process ends and another one starts: everything written can be read, but no more of it is durable.
  package func endProcess() {
    withState { state in
      state.isDown = false
      state.crashAt = .max
      state.failure = nil
      state.operations = 0
    }
  }

  /// Another disk on which everything that can be read here is durable.
  package func copy() -> SimulatedDisk {
    let copy = SimulatedDisk()
    copy.state.directories = withState { $0.directories }.mapValues { directory in
      let files = directory.content.mapValues { original in
        let file = File()
        (file.durable, file.content) = (original.content, original.content)
        return file
      }
      return Directory(durable: files, content: files)
    }
    return copy
  }

  /// The power fails and returns.
  package func losePower(tearing: Bool, generator: inout SeededGenerator) {
    lock.withLock { _ in
      for (path, var directory) in state.directories {
        for change in directory.changes where tearing && Bool.random(using: &generator) {
          for step in change { directory.durable[step.name] = step.file }
        }
        directory.content = directory.durable
        directory.changes = []
        for file in directory.durable.values { Self.settle(file, tearing, &generator) }
        state.directories[path] = directory
      }
      state.isDown = false
      state.crashAt = .max
      state.failure = nil
      state.operations = 0
    }
  }

  private static func settle(_ file: File, _ tearing: Bool, _ generator: inout SeededGenerator) {
    for write in file.writes where tearing {
      var start = write.offset
      let end = write.offset + write.bytes.count
      while start < end {
        let stop = min((start / 512 + 1) * 512, end)
        if Bool.random(using: &generator) {
          if file.durable.count < stop { file.durable += [UInt8](repeating: 0, count: stop - file.durable.count) }
          file.durable.replaceSubrange(start..<stop, with: write.bytes[start - write.offset..<stop - write.offset])
        }
        start = stop
      }
    }
    file.writes = []
    file.content = file.durable
  }

  /// Flips bits of one durable byte, like failing hardware.
  package func flip(_ path: String, at offset: Int, mask: UInt8 = 1) {
    withState { state in
      let (directory, name) = Self.split(path)
      let file = state.directories[directory]!.content[name]!
      file.content[offset] ^= mask
      file.durable[offset] ^= mask
    }
  }

  package func bytes(_ path: String) -> [UInt8] {
    withState { state in
      let (directory, name) = Self.split(path)
      return state.directories[directory]?.content[name]?.content ?? []
    }
  }

  package func list(_ directory: String) throws(DiskFailure) -> [String] {
    withState { Array($0.directories[directory]?.content.keys ?? [:].keys) }
  }

  package func createDirectory(_ path: String) throws(DiskFailure) {
    withState { if $0.directories[path] == nil { $0.directories[path] = Directory() } }
  }

  package func open(_ path: String, create: Bool) throws(DiskFailure) -> any DiskFile {
    let (directory, name) = Self.split(path)
    if create {
      try step("create", path) { state in
        let file = File()
        state.directories[directory]!.content[name] = file
        state.directories[directory]!.changes.append([(name, file)])
      }
    }
    guard let file = withState({ $0.directories[directory]?.content[name] }) else {
      throw DiskFailure(operation: "open", path: path, code: 2)
    }
    return Handle(disk: self, file: file, path: path)
  }

  package func rename(_ path: String, to newPath: String) throws(DiskFailure) {
    let (directory, name) = Self.split(path)
    let (_, newName) = Self.split(newPath)
    try step("rename", path) { state in
      let file = state.directories[directory]!.content.removeValue(forKey: name)!
      state.directories[directory]!.content[newName] = file
      state.directories[directory]!.changes.append([(name, nil), (newName, file)])
    }
  }

  package func remove(_ path: String) throws(DiskFailure) {
    let (directory, name) = Self.split(path)
    try step("remove", path) { state in
      state.directories[directory]!.content[name] = nil
      state.directories[directory]!.changes.append([(name, nil)])
    }
  }

  package func syncDirectory(_ path: String) throws(DiskFailure) {
    try step("sync directory", path) { state in
      guard var directory = state.directories[path] else { return }
      directory.durable = directory.content
      directory.changes = []
      state.directories[path] = directory
    }
  }

  private func withState<R>(_ body: (inout State) -> R) -> R { lock.withLock { _ in body(&state) } }

  /// Runs one numbered operation. The one at which the power fails takes effect but is not synced, unless it is a sync
  /// itself.
  private func step(
    _ operation: String, _ path: String, _ body: (inout State) -> Void
  ) throws(DiskFailure) {
    let code: Int32? = withState { state in
      if state.isDown { return Self.powerIsOff }
      state.operations += 1
      if let failure = state.failure, failure.atOperation == state.operations { return failure.code }
      if state.operations >= state.crashAt {
        state.isDown = true
        if !operation.hasPrefix("sync") { body(&state) }
        return Self.powerIsOff
      }
      body(&state)
      return nil
    }
    if let code { throw DiskFailure(operation: operation, path: path, code: code) }
  }

  private func noteFailedSync(of file: File) {
    withState { state in
      guard let seed = state.lossSeed, !state.isDown else { return }
      var generator = SeededGenerator(seed: seed)
      file.writeBack { _ in Bool.random(using: &generator) }
    }
  }

  private static func split(_ path: String) -> (directory: String, name: String) {
    let slash = path.lastIndex(of: "/")!
    return (String(path[..<slash]), String(path[path.index(after: slash)...]))
  }

  private struct Handle: DiskFile {
    let disk: SimulatedDisk
    nonisolated(unsafe) let file: File
    let path: String

    func size() throws(DiskFailure) -> Int { file.content.count }
    func readAll() throws(DiskFailure) -> [UInt8] { file.content }
    func close() {}

    func write(_ bytes: UnsafeRawBufferPointer, at offset: Int) throws(DiskFailure) {
      try disk.step("write", path) { _ in put(Array(bytes), at: offset) }
    }

    func fillWithZeros(_ range: Range<Int>) throws(DiskFailure) {
      try disk.step("fill", path) { _ in put([UInt8](repeating: 0, count: range.count), at: range.lowerBound) }
    }

    func sync() throws(DiskFailure) {
      do {
        try disk.step("sync", path) { _ in file.writeBack() }
      } catch {
        disk.noteFailedSync(of: file)
        throw error
      }
    }

    private func put(_ bytes: [UInt8], at offset: Int) {
      let end = offset + bytes.count
      if file.content.count < end { file.content += [UInt8](repeating: 0, count: end - file.content.count) }
      file.content.replaceSubrange(offset..<end, with: bytes)
      file.writes.append((offset, bytes))
    }
  }
}

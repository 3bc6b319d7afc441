import CLinux
import Glibc

/// Lets another file's large sync leave the disk to the log.
///
/// LMDB writes all pages of a commit into the page cache and then calls fdatasync once. The kernel thereby hands the
/// disk thousands of writes, and each write of the log waits behind hundreds of them: tens of milliseconds instead of
/// one. Written back in steps, the log waits for one step at most.
///
/// LMDB offers no place for this. So the process has an `fdatasync` of its own, which the dynamic linker prefers to the
/// C library's, in LMDB too.
package final class StepwiseSync {
  /// Bytes of the file in one step: some dozens of scattered pages, or one contiguous write.
  package static let stepBytes = 128 * 1024
  /// A step in which no page has changed costs a microsecond. The steps of a very large file are longer.
  private static let maxSteps = 16_384

  private let isWanted: () -> Bool
  private let restShare: () -> Double
  package private(set) var stepCount = 0

  /// - Parameters:
  ///   - isWanted: asked before each step; once it is false, everything else is written at once.
  ///   - restShare: asked after each step: the pause before the next one, as a share of the time that the step took.
  package init(while isWanted: @escaping () -> Bool, restShare: @escaping () -> Double = { 0 }) {
    self.isWanted = isWanted
    self.restShare = restShare
  }

  /// Runs `body`. Every fdatasync that this thread calls meanwhile works in steps.
  package func during<R, E: Error>(_ body: () throws(E) -> R) throws(E) -> R {
    let outer = pthread_getspecific(Self.key)
    pthread_setspecific(Self.key, Unmanaged.passUnretained(self).toOpaque())
    // Without it, the compiler may release the object before `body` ends.
    defer { withExtendedLifetime(self) { _ = pthread_setspecific(Self.key, outer) } }
    return try body()
  }

  /// Where a thread keeps its object.
  private static let key: pthread_key_t = {
    var key = pthread_key_t()
    precondition(pthread_key_create(&key, nil) == 0, "no room for a thread's own data")
    return key
  }()

  fileprivate static var ofThisThread: StepwiseSync? {
    pthread_getspecific(key).map { Unmanaged<StepwiseSync>.fromOpaque($0).takeUnretainedValue() }
  }

  /// Writes the changed pages of this range to the disk, and waits for them. They are durable after the next sync.
  /// - Returns: false, with errno, if a page could not be written. The kernel reports that only once: do not rely on a
  ///   later sync.
  static func writeBack(_ descriptor: Int32, _ range: Range<Int>) -> Bool {
    if leasehold_write_back(descriptor, range.lowerBound, range.count) == 0 { return true }
    // Not every file system and sandbox allows this. The sync then writes everything.
    return [ENOSYS, EINVAL, ESPIPE, EPERM].contains(errno)
  }

  /// Returns false, with errno, if a page could not be written.
  fileprivate func writeBack(_ descriptor: Int32) -> Bool {
    var status = stat()
    guard fstat(descriptor, &status) == 0 else { return true }
    let size = Int(status.st_size)
    let step = max(Self.stepBytes, (size / Self.maxSteps + 4_095) & ~4_095)
    var offset = 0
    while offset < size, isWanted() {
      let turn = DiskStep()
      guard Self.writeBack(descriptor, offset..<offset + step) else { return false }
      stepCount += 1
      offset += step
      turn.rest(share: restShare())
    }
    return true
  }

  /// The next `fdatasync` behind this program's own: the C library's, or that of a preloaded library.
  fileprivate static let next: @convention(c) (Int32) -> Int32 = {
    let nextInSearchOrder = UnsafeMutableRawPointer(bitPattern: -1)
    guard let found = dlsym(nextInSearchOrder, "fdatasync") else { return { fsync($0) } }
    return unsafeBitCast(found, to: (@convention(c) (Int32) -> Int32).self)
  }()
}

/// Makes a file's content durable, with the metadata needed to read it.
@_cdecl("fdatasync")
public func syncData(_ descriptor: Int32) -> Int32 {
  if let steps = StepwiseSync.ofThisThread, !steps.writeBack(descriptor) { return -1 }
  return StepwiseSync.next(descriptor)
}

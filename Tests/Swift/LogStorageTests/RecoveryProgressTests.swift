import LogStorage
import TestSupport
import Testing

@Suite struct RecoveryProgressTests {
  @Test("While the log is read, the progress counts its bytes")
  func bytes() throws {
    let place = TemporaryDirectory()
    var options = LogOptions(segmentBytes: 64 * 1024)
    let (log, _) = try SynchronousLog.open(directory: place.path, base: .none, options: options)
    for index in UInt64(1)...1_000 { try log.append([LogAppend(records: records(index...index, bytes: 200))]) }
    log.close()
    let progress = OpeningProgress()
    options.progress = progress
    progress.begin(.readingLog, total: 200_000)
    var read: Int64 = 0
    let (again, _) = try WriteAheadLog.open(directory: place.path, base: .none, options: options) { _ in
      read = progress.snapshot.done
    }
    #expect(read > 200_000, "whole segments")
    #expect(progress.snapshot.step == .preparingLog)
    again.close()
  }
}

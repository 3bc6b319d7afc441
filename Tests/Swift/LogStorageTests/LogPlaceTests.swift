import Glibc
import LogStorage
import TestSupport
import Testing

/// A log in a separate directory (`--wal-dir`): it is found later without the setting, and another member's log is
/// never used.
@Suite struct LogPlaceTests {
  private let place = TemporaryDirectory()
  private var data: String { "\(place.path)/data" }

  private func target(_ data: String) -> String? {
    var buffer = [CChar](repeating: 0, count: 4_096)
    let count = readlink("\(data)/member/wal", &buffer, buffer.count)
    return count < 0 ? nil : String(decoding: buffer[..<count].map { UInt8(bitPattern: $0) }, as: UTF8.self)
  }

  private func failure(_ data: String, _ wal: String?) -> String {
    do throws(StorageError) {
      try DataDirectory.open(path: data, walDirectory: wal).close()
      return "no error"
    } catch {
      return "\(error)"
    }
  }

  @Test("The log's directory is created once and found again")
  func created() throws {
    let wal = "\(place.path)/other/disk/wal"
    try DataDirectory.open(path: data, walDirectory: wal).close()
    #expect(target(data) == wal && TemporaryDirectory.mode(of: wal) == 0o700)
    try DataDirectory.open(path: data).close()
    try DataDirectory.open(path: data, walDirectory: "\(place.path)/other/../other/disk/wal/").close()
    #expect(target(data) == wal)
  }

  @Test("A log stays in its directory when --wal-dir changes")
  func kept() throws {
    let wal = "\(place.path)/wal"
    try DataDirectory.open(path: data, walDirectory: wal).close()
    let elsewhere = "\(place.path)/elsewhere"
    #expect(
      failure(data, elsewhere).hasPrefix("the log of data directory \(data) is in \(wal), not in \(elsewhere)"))
    let inside = "\(place.path)/inside"
    try DataDirectory.open(path: inside).close()
    #expect(mkdir("\(inside)/member/wal", 0o700) == 0)
    #expect(creat("\(inside)/member/wal/1.wal", 0o600) >= 0)
    #expect(failure(inside, wal).contains("is in \(inside)/member/wal, not in \(wal)"))
    #expect(target(inside) == nil)
  }

  /// If the directory's disk is not mounted, the log must not be created again.
  @Test("A missing log directory is an error and is not created again")
  func missing() throws {
    let wal = "\(place.path)/wal"
    try DataDirectory.open(path: data, walDirectory: wal).close()
    #expect(rmdir(wal) == 0)
    #expect(failure(data, nil).contains("cannot open the log's directory \(wal)"))
    #expect(failure(data, wal).contains(wal))
    #expect(access(wal, F_OK) != 0, "and nobody makes it")
  }

  @Test("A log directory belongs to one member")
  func owner() throws {
    let wal = "\(place.path)/wal"
    let first = try DataDirectory.open(path: data, walDirectory: wal)
    defer { first.close() }
    #expect(failure("\(place.path)/second", wal).contains("cannot lock the log's directory \(wal)"))
    let full = "\(place.path)/full"
    #expect(mkdir(full, 0o700) == 0 && creat("\(full)/x.wal", 0o600) >= 0)
    #expect(failure("\(place.path)/third", full).contains("cannot begin a log in \(full)"))
    // After an error another directory can be tried.
    try DataDirectory.open(path: "\(place.path)/third", walDirectory: "\(place.path)/empty").close()
  }
}

import CLMDB
import Glibc

// Thin wrappers of the LMDB calls that the engine uses. They neither keep transactions or cursors alive nor end them:
// the caller that begins one must end it.

/// A failed LMDB call, with one of LMDB's codes (negative) or an errno.
struct LMDBFailure: Error, Hashable, CustomStringConvertible {
  var code: Int32
  /// The operation as an infinitive.
  var operation: String

  /// Whether the code indicates a damaged file: an intact one cannot cause it.
  var isDamage: Bool {
    switch code {
    case MDB_CORRUPTED, MDB_PAGE_NOTFOUND, MDB_INVALID, MDB_NOTFOUND, MDB_KEYEXIST, MDB_CURSOR_FULL, MDB_PAGE_FULL,
      MDB_INCOMPATIBLE, MDB_BAD_VALSIZE, MDB_BAD_TXN, MDB_MAP_RESIZED:
      true
    default: false
    }
  }

  var reason: String { String(cString: mdb_strerror(code)) }
  var description: String { "cannot \(operation): \(reason)" }
}

@inline(__always)
func check(_ code: Int32, _ operation: StaticString) throws(LMDBFailure) {
  if code != MDB_SUCCESS { throw LMDBFailure(code: code, operation: "\(operation)") }
}

/// A read or write transaction with the handles of the databases.
struct Transaction {
  let handle: OpaquePointer
  let databases: [MDB_dbi]

  func handle(of database: Database) -> MDB_dbi { databases[database.rawValue] }

  /// Fails if the database has other flags than these.
  func openDatabase(_ name: String, flags: UInt32, creating: Bool) throws(LMDBFailure) -> MDB_dbi {
    var database: MDB_dbi = 0
    try check(mdb_dbi_open(handle, name, creating ? UInt32(MDB_CREATE) | flags : 0, &database), "open a database")
    var found: UInt32 = 0
    try check(mdb_dbi_flags(handle, database, &found), "inspect a database")
    guard found == flags else { throw LMDBFailure(code: MDB_INCOMPATIBLE, operation: "open database \(name)") }
    return database
  }

  /// The record, directly in the map: valid until the transaction writes or ends.
  func get(_ database: Database, _ key: UnsafeRawBufferPointer) throws(LMDBFailure) -> UnsafeRawBufferPointer? {
    var key = MDB_val(key)
    var record = MDB_val()
    let code = mdb_get(handle, handle(of: database), &key, &record)
    if code == MDB_NOTFOUND { return nil }
    try check(code, "read a record")
    return record.bytes
  }

  func get(_ database: Database, _ key: UInt64) throws(LMDBFailure) -> UnsafeRawBufferPointer? {
    try withWord(key) { (key) throws(LMDBFailure) in try get(database, key) }
  }

  func put(_ database: Database, _ key: UnsafeRawBufferPointer, _ record: UnsafeRawBufferPointer) throws(LMDBFailure) {
    var key = MDB_val(key)
    var record = MDB_val(record)
    try check(mdb_put(handle, handle(of: database), &key, &record, 0), "write a record")
  }

  /// Deletes the key's record; for a key with several records, the one that equals `record`. Returns whether it
  /// existed.
  func delete(
    _ database: MDB_dbi, _ key: UnsafeRawBufferPointer, _ record: UnsafeRawBufferPointer? = nil
  ) throws(LMDBFailure) -> Bool {
    var key = MDB_val(key)
    let code: Int32
    if let record {
      var record = MDB_val(record)
      code = mdb_del(handle, database, &key, &record)
    } else {
      code = mdb_del(handle, database, &key, nil)
    }
    if code == MDB_NOTFOUND { return false }
    try check(code, "delete a record")
    return true
  }

  func delete(_ database: Database, _ key: UInt64) throws(LMDBFailure) -> Bool {
    try withWord(key) { (key) throws(LMDBFailure) in try delete(handle(of: database), key) }
  }

  func statistics(of database: Database) throws(LMDBFailure) -> MDB_stat {
    var statistics = MDB_stat()
    try check(mdb_stat(handle, handle(of: database), &statistics), "inspect a database")
    return statistics
  }

  func openCursor(_ database: Database) throws(LMDBFailure) -> Cursor { try openCursor(handle(of: database)) }

  func openCursor(_ database: MDB_dbi) throws(LMDBFailure) -> Cursor {
    try Cursor(transaction: handle, database: database)
  }

  /// LMDB's number of the transaction being written, or of the last one that a reader sees.
  var id: UInt64 { UInt64(mdb_txn_id(handle)) }
}

/// A cursor. Close it before its transaction ends.
struct Cursor {
  let handle: OpaquePointer

  init(transaction: OpaquePointer, database: MDB_dbi) throws(LMDBFailure) {
    var cursor: OpaquePointer?
    try check(mdb_cursor_open(transaction, database, &cursor), "open a cursor")
    handle = cursor!
  }

  func close() { mdb_cursor_close(handle) }

  typealias Entry = (key: UnsafeRawBufferPointer, record: UnsafeRawBufferPointer)

  /// `MDB_FIRST`, `MDB_NEXT`, `MDB_LAST` and so on; nil at the end.
  @inline(__always)
  func move(_ operation: MDB_cursor_op) throws(LMDBFailure) -> Entry? {
    var key = MDB_val()
    var record = MDB_val()
    let code = mdb_cursor_get(handle, &key, &record, operation)
    if code == MDB_NOTFOUND { return nil }
    try check(code, "read a record")
    return (key.bytes, record.bytes)
  }

  /// `MDB_SET_KEY` (the key itself) or `MDB_SET_RANGE` (the key or the next one); nil when there is none.
  @inline(__always)
  func seek(_ key: UnsafeRawBufferPointer, _ operation: MDB_cursor_op) throws(LMDBFailure) -> Entry? {
    var key = MDB_val(key)
    var record = MDB_val()
    let code = mdb_cursor_get(handle, &key, &record, operation)
    if code == MDB_NOTFOUND { return nil }
    try check(code, "read a record")
    return (key.bytes, record.bytes)
  }

  @inline(__always)
  func seek(_ key: UInt64, _ operation: MDB_cursor_op) throws(LMDBFailure) -> Entry? {
    try withWord(key) { (key) throws(LMDBFailure) in try seek(key, operation) }
  }

  /// - Parameter flags: `MDB_APPEND`, `MDB_APPENDDUP`, `MDB_CURRENT`, `MDB_NOOVERWRITE` or 0.
  @inline(__always)
  func put(_ key: UnsafeRawBufferPointer, _ record: UnsafeRawBufferPointer, _ flags: Int32) throws(LMDBFailure) {
    var key = MDB_val(key)
    var record = MDB_val(record)
    try check(mdb_cursor_put(handle, &key, &record, UInt32(flags)), "write a record")
  }

  @inline(__always)
  func put(_ key: UInt64, _ record: UnsafeRawBufferPointer, _ flags: Int32) throws(LMDBFailure) {
    try withWord(key) { (key) throws(LMDBFailure) in try put(key, record, flags) }
  }
}

/// Passes an integer key in LMDB's format: in the machine's byte order, aligned.
@inline(__always)
func withWord<R, E: Error>(
  _ word: UInt64, _ body: (UnsafeRawBufferPointer) throws(E) -> R
) throws(E) -> R {
  try withUnsafePointer(to: word) { (pointer) throws(E) in
    try body(UnsafeRawBufferPointer(start: pointer, count: 8))
  }
}

/// The integer in a key from LMDB; nil when it has another size.
@inline(__always)
func word(_ key: UnsafeRawBufferPointer) -> UInt64? {
  key.count == 8 ? key.loadUnaligned(as: UInt64.self) : nil
}

@inline(__always)
func isEqual(_ left: UnsafeRawBufferPointer, _ right: UnsafeRawBufferPointer) -> Bool {
  left.count == right.count && (left.isEmpty || memcmp(left.baseAddress!, right.baseAddress!, left.count) == 0)
}

/// Negative, zero or positive, like `Bytes.compare`. This is LMDB's order of keys.
@inline(__always)
func compare(_ left: UnsafeRawBufferPointer, _ right: UnsafeRawBufferPointer) -> Int {
  let order = memcmp(left.baseAddress!, right.baseAddress!, min(left.count, right.count))
  return order == 0 ? left.count - right.count : Int(order)
}

extension [UInt8] {
  /// Like `withUnsafeBytes`, but with a typed error.
  @inline(__always)
  func withRawBytes<R, E: Error>(_ body: (UnsafeRawBufferPointer) throws(E) -> R) throws(E) -> R {
    try withUnsafeBufferPointer { (buffer) throws(E) in try body(UnsafeRawBufferPointer(buffer)) }
  }
}

extension MDB_val {
  /// LMDB's type has no const; LMDB does not write to keys and records that it is given.
  @inline(__always)
  init(_ bytes: UnsafeRawBufferPointer) {
    self.init(mv_size: bytes.count, mv_data: UnsafeMutableRawPointer(mutating: bytes.baseAddress))
  }

  @inline(__always)
  var bytes: UnsafeRawBufferPointer { UnsafeRawBufferPointer(start: mv_data, count: mv_size) }
}

import CNghttp2

/// Recognizes a request that has the headers of the last one. HPACK refers to a repeated field by its place in a table, and
/// nghttp2 then passes the same buffers again. Such fields are compared by these addresses, without a look at their text.
/// Some clients spell out fields like `:path` in every request, and those are compared by their text.
///
/// The buffers are retained, so that no other field can get their addresses.
struct RepeatedHeaders: ~Copyable {
  /// Longer blocks are not remembered.
  private static let maxFields = 32

  private enum Progress {
    /// All fields of the arriving block so far, this many, are the known ones.
    case comparing(Int)
    /// The known fields are those of the arriving block.
    case learning
    /// The arriving block is not remembered.
    case forgetting
  }

  private var fields: [(name: OpaquePointer, value: OpaquePointer)] = []
  private var progress = Progress.forgetting

  deinit { Self.release(fields[...]) }

  mutating func begin() { progress = .comparing(0) }

  /// Whether the next field is the same as in the last block.
  mutating func matches(_ name: OpaquePointer, _ value: OpaquePointer) -> Bool {
    guard case .comparing(let count) = progress, count < fields.count else { return false }
    guard Self.isSame(fields[count].name, name), Self.isSame(fields[count].value, value) else { return false }
    progress = .comparing(count + 1)
    return true
  }

  var isComparing: Bool {
    if case .comparing = progress { true } else { false }
  }

  /// Whether the block, which has ended, is the beginning of the last one, or empty.
  var isShorter: Bool {
    guard case .comparing(let count) = progress else { return false }
    return count < fields.count || count == 0
  }

  /// Whether the next known field is a pseudo field.
  var isBeforePseudoField: Bool {
    guard case .comparing(let count) = progress, count < fields.count else { return false }
    return Self.text(fields[count].name).first == UInt8(ascii: ":")
  }

  /// Ends the comparison. Passes the fields that were the same to `body`.
  mutating func diverge(_ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) -> Void) {
    guard case .comparing(let count) = progress else { preconditionFailure("the comparison has ended already") }
    Self.release(fields[count...])
    fields.removeSubrange(count...)
    progress = .learning
    for field in fields { body(Self.text(field.name), Self.text(field.value)) }
  }

  /// Remembers the next field of a block that differs from the last one.
  mutating func learn(_ name: OpaquePointer, _ value: OpaquePointer) {
    guard case .learning = progress else { return }
    guard fields.count < Self.maxFields else { return forget() }
    nghttp2_rcbuf_incref(name)
    nghttp2_rcbuf_incref(value)
    fields.append((name, value))
  }

  /// Lets the next block count as different in any case.
  mutating func forget() {
    Self.release(fields[...])
    fields = []
    progress = .forgetting
  }

  static func text(_ buffer: OpaquePointer) -> UnsafeRawBufferPointer {
    let bytes = nghttp2_rcbuf_get_buf(buffer)
    return UnsafeRawBufferPointer(start: bytes.base, count: bytes.len)
  }

  private static func isSame(_ known: OpaquePointer, _ arrived: OpaquePointer) -> Bool {
    known == arrived || sameBytes(text(known), text(arrived))
  }

  private static func release(_ fields: ArraySlice<(name: OpaquePointer, value: OpaquePointer)>) {
    for field in fields {
      nghttp2_rcbuf_decref(field.name)
      nghttp2_rcbuf_decref(field.value)
    }
  }
}

import NIOCore

/// Reads the header blocks of a connection's requests. While the fields are those of the last request, `headers` stays
/// as it is.
///
/// The connection keeps all of this in one value, because Swift checks each access to a property of a class at run time.
struct HeaderReader: ~Copyable {
  private(set) var headers = IncomingHeaders()
  private var repeated = RepeatedHeaders()
  /// Whether `headers` was read anew since the last call of `takeChangedBlock`.
  private var hasChanged = true
  private let maxBytes: Int

  init(maxBytes: Int) { self.maxBytes = maxBytes }

  mutating func begin(_ streamID: Int32, isRequest: Bool) {
    // Trailers of a request are ignored.
    headers.streamID = isRequest ? streamID : 0
    guard isRequest else { return }
    headers.timeout = nil
    repeated.begin()
  }

  mutating func add(_ streamID: Int32, _ nameBuffer: OpaquePointer, _ valueBuffer: OpaquePointer) {
    guard headers.streamID == streamID, !repeated.matches(nameBuffer, valueBuffer) else { return }
    let name = RepeatedHeaders.text(nameBuffer)
    let value = RepeatedHeaders.text(valueBuffer)
    if let timeout = callTimeout(name, value) {
      // Pseudo fields must not follow it.
      if repeated.isBeforePseudoField { readAnew() }
      headers.take(timeout)
      return
    }
    if repeated.isComparing { readAnew() }
    headers.add(name, value, limit: maxBytes)
    if headers.isRefused { repeated.forget() } else { repeated.learn(nameBuffer, valueBuffer) }
  }

  /// Ends the block of a request. Returns nil if it is malformed.
  mutating func end() -> IncomingHeaders? {
    if repeated.isShorter { readAnew() }
    guard headers.isMalformed, !headers.isTooLarge else { return headers }
    // The fault may be the place of `grpc-timeout`, which `repeated` does not compare.
    repeated.forget()
    return nil
  }

  /// The regular fields; nil if they are known to be the same as at the last call.
  mutating func takeChangedBlock() -> HeaderBlock? {
    defer { hasChanged = false }
    return hasChanged ? headers.block : nil
  }

  /// Reads the fields that are the same as in the last request once more, because the others differ.
  private mutating func readAnew() {
    let timeout = headers.timeout
    headers.begin(headers.streamID)
    repeated.diverge { name, value in headers.add(name, value, limit: maxBytes) }
    if case .some(.some(let timeout)) = timeout { headers.take(timeout) }
    hasChanged = true
  }
}

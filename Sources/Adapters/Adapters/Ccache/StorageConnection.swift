import AdapterCore
import Glibc
import HostSupport
import Primitives

/// One connection of ccache. It is served by blocking calls on a thread of its own: a request then costs no change of
/// threads, and a slow disk delays only the compilation that needs it.
struct StorageConnection {
  enum End { case closed, stopRequested }

  /// Buffers that a thread uses for one connection after another.
  struct Buffers {
    /// For requests, and the small values that arrive with them.
    let requests = UnsafeMutableRawBufferPointer.allocate(byteCount: 16_384, alignment: 16)
    /// For parts of values. Larger parts are slower, because they do not stay in the processor's cache.
    let values = UnsafeMutableRawBufferPointer.allocate(byteCount: 131_072, alignment: 16)

    func deallocate() {
      requests.deallocate()
      values.deallocate()
    }
  }

  private let descriptor: Int32
  private let helper: StorageHelper
  private let buffers: Buffers
  /// The received bytes in `buffers.requests` that have not been used yet.
  private var unread = 0..<0

  /// - Parameter stallSeconds: a client that stops in the middle of a message, or takes no bytes, for this long is
  ///   closed. Between requests it may wait as long as it likes, because it compiles then.
  init(_ descriptor: Int32, _ helper: StorageHelper, _ buffers: Buffers, stallSeconds: Int) {
    self.descriptor = descriptor
    self.helper = helper
    self.buffers = buffers
    var time = timeval(tv_sec: stallSeconds, tv_usec: 0)
    let size = socklen_t(MemoryLayout<timeval>.size)
    setsockopt(descriptor, SOL_SOCKET, SO_RCVTIMEO, &time, size)
    setsockopt(descriptor, SOL_SOCKET, SO_SNDTIMEO, &time, size)
  }

  mutating func serve() -> End {
    guard send(StorageReply.greeting) else { return .closed }
    while let request = nextRequest() {
      if request == .stop {
        _ = send(StorageReply.done)
        return .stopRequested
      }
      guard answer(request) else { return .closed }
    }
    return .closed
  }

  /// Returns false if the connection must be closed.
  private mutating func answer(_ request: StorageRequest) -> Bool {
    switch request {
    case .get(let key): withName(key) { get($0) }
    case .put(let key, let overwrites, let valueBytes): put(key, overwrites: overwrites, valueBytes: valueBytes)
    case .remove(let key): withName(key) { remove($0) }
    case .exists(let key): withName(key) { exists($0) }
    case .info, .stop: send(helper.info)
    }
  }

  // MARK: Requests

  private static func unusable(_ key: Bytes) -> BlobStoreFailure {
    BlobStoreFailure(
      "a key of \(key.count) bytes: the limits are \(BlobName.keyBytes.lowerBound) and \(BlobName.keyBytes.upperBound)")
  }

  private func withName(_ key: Bytes, _ body: (String) -> Bool) -> Bool {
    guard let name = BlobName.of(key) else { return send(StorageReply.failure(Self.unusable(key).description)) }
    return body(name)
  }

  private func get(_ name: String) -> Bool {
    do throws(BlobStoreFailure) {
      guard var blob = try helper.store.read(name) else {
        helper.noteRead(name, bytes: nil)
        return send(StorageReply.nothing)
      }
      defer { blob.close() }
      // The head goes with the first part, whose failure can still be answered.
      var start = StorageReply.valueHeadBytes
      StorageReply.writeValueHead(UInt64(blob.bytes), to: buffers.values)
      var left = blob.bytes
      while left > 0 {
        let room = UnsafeMutableRawBufferPointer(rebasing: buffers.values[start...].prefix(Int(clamping: left)))
        let isFirst = start > 0
        let count: Int
        do throws(BlobStoreFailure) { count = try blob.read(into: room) } catch {
          if isFirst { throw error }
          return false
        }
        // Another program has cut the file.
        if count == 0 { return isFirst ? send(StorageReply.nothing) : false }
        guard send(UnsafeRawBufferPointer(rebasing: buffers.values[..<(start + count)])) else { return false }
        left -= Int64(count)
        start = 0
      }
      helper.noteRead(name, bytes: blob.bytes)
      return true
    } catch { return send(StorageReply.failure(error.description)) }
  }

  private func exists(_ name: String) -> Bool {
    do throws(BlobStoreFailure) {
      let bytes = try helper.store.size(name)
      // ccache asks this after a hit in its local folder, when CCACHE_RESHARE is set. So it is a use.
      helper.noteRead(name, bytes: bytes)
      return send(StorageReply.exists(bytes != nil))
    } catch { return send(StorageReply.failure(error.description)) }
  }

  private func remove(_ name: String) -> Bool {
    do throws(BlobStoreFailure) {
      guard try helper.store.remove(name) else { return send(StorageReply.nothing) }
      helper.noteRemoved(name)
      return send(StorageReply.done)
    } catch { return send(StorageReply.failure(error.description)) }
  }

  private mutating func put(_ key: Bytes, overwrites: Bool, valueBytes: UInt64) -> Bool {
    guard valueBytes <= Limits.maxStoredBlobBytes else {
      helper.noteRefused("a value of \(valueBytes) bytes, more than \(Limits.maxStoredBlobBytes)")
      return false
    }
    let bytes = Int64(valueBytes)
    // The client sends the value in any case, and reads the answer afterwards.
    guard let name = BlobName.of(key) else {
      return receiveValue(bytes) { _ in } && send(StorageReply.failure(Self.unusable(key).description))
    }
    var writing = Writing(name, bytes: bytes, overwrites: overwrites, in: helper.store)
    guard receiveValue(bytes, { writing.write($0) }) else {
      writing.cancel()
      return false
    }
    switch writing.finish() {
    case .stored:
      // ccache has its answer before the report is noted.
      defer { helper.noteStored(name, bytes: bytes) }
      return send(StorageReply.done)
    case .known(let bytes):
      helper.noteRead(name, bytes: bytes)
      return send(StorageReply.nothing)
    case .failed(let failure): return send(StorageReply.failure(failure.description))
    }
  }

  // MARK: The socket

  /// Nil if the client has closed the connection or does not keep to the protocol.
  private mutating func nextRequest() -> StorageRequest? {
    while true {
      let received = UnsafeRawBufferPointer(rebasing: buffers.requests[unread])
      do throws(StorageRequest.UnknownCode) {
        if let (request, count) = try StorageRequest.read(received) {
          unread = unread.lowerBound + count..<unread.upperBound
          return request
        }
      } catch {
        helper.noteRefused(error.description)
        return nil
      }
      if !unread.isEmpty, let base = buffers.requests.baseAddress {
        memmove(base, base + unread.lowerBound, unread.count)
      }
      unread = 0..<unread.count
      let room = UnsafeMutableRawBufferPointer(rebasing: buffers.requests[unread.upperBound...])
      guard let count = receive(into: room, isWithinMessage: !unread.isEmpty) else { return nil }
      unread = 0..<(unread.upperBound + count)
    }
  }

  /// Passes the next `count` bytes to `body`, part by part. Returns false if they do not arrive.
  private mutating func receiveValue(_ count: Int64, _ body: (UnsafeRawBufferPointer) -> Void) -> Bool {
    let early = buffers.requests[unread].prefix(Int(clamping: count))
    if !early.isEmpty { body(UnsafeRawBufferPointer(rebasing: early)) }
    unread = early.endIndex..<unread.upperBound
    var left = count - Int64(early.count)
    while left > 0 {
      let room = UnsafeMutableRawBufferPointer(rebasing: buffers.values.prefix(Int(clamping: left)))
      guard let count = receive(into: room, isWithinMessage: true) else { return false }
      body(UnsafeRawBufferPointer(rebasing: room[..<count]))
      left -= Int64(count)
    }
    return true
  }

  private func receive(into room: UnsafeMutableRawBufferPointer, isWithinMessage: Bool) -> Int? {
    while true {
      let count = recv(descriptor, room.baseAddress, room.count, 0)
      if count > 0 { return count }
      let code = errno
      if count < 0, code == EINTR || code == EAGAIN && !isWithinMessage { continue }
      if isWithinMessage {
        helper.noteRefused(count == 0 ? "it ended within a message" : "the rest of a message: \(describe(code))")
      }
      return nil
    }
  }

  private func send(_ bytes: [UInt8]) -> Bool { bytes.withUnsafeBytes { send($0) } }

  /// Returns false if the client has gone, or takes no bytes.
  private func send(_ bytes: UnsafeRawBufferPointer) -> Bool {
    var rest = bytes
    while !rest.isEmpty {
      let count = systemSend(descriptor, rest)
      if count >= 0 {
        rest = UnsafeRawBufferPointer(rebasing: rest[count...])
      } else if errno != EINTR {
        return false
      }
    }
    return true
  }
}

/// Outside of the connection, whose method has the same name.
private func systemSend(_ descriptor: Int32, _ bytes: UnsafeRawBufferPointer) -> Int {
  send(descriptor, bytes.baseAddress, bytes.count, Int32(MSG_NOSIGNAL))
}

/// A value on its way into the store. After a failure, the rest of it is ignored.
private enum Writing {
  case open(any BlobWriter)
  /// The blob is there already, with this size, and may stay.
  case known(Int64)
  case failed(BlobStoreFailure)

  enum Outcome {
    case stored
    case known(Int64)
    case failed(BlobStoreFailure)
  }

  init(_ name: String, bytes: Int64, overwrites: Bool, in store: any BlobStore) {
    do throws(BlobStoreFailure) {
      if !overwrites, let known = try store.size(name) {
        self = .known(known)
      } else {
        self = .open(try store.write(name, bytes: bytes))
      }
    } catch { self = .failed(error) }
  }

  mutating func write(_ bytes: UnsafeRawBufferPointer) {
    guard case .open(var writer) = self else { return }
    do throws(BlobStoreFailure) {
      try writer.write(bytes)
      self = .open(writer)
    } catch {
      writer.cancel()
      self = .failed(error)
    }
  }

  mutating func finish() -> Outcome {
    switch self {
    case .known(let bytes): return .known(bytes)
    case .failed(let failure): return .failed(failure)
    case .open(var writer):
      do throws(BlobStoreFailure) {
        try writer.finish()
        return .stored
      } catch { return .failed(error) }
    }
  }

  mutating func cancel() {
    if case .open(var writer) = self { writer.cancel() }
  }
}

import CNghttp2
import NIOCore

/// nghttp2's callbacks as thunks into `GRPCClientConnection`, made once for the process.
enum GRPCClientCallbacks {
  /// Read-only after it is made; sessions copy it.
  nonisolated(unsafe) static let table: OpaquePointer = makeTable()
  /// For connections whose streams give the server room themselves (`GRPCClientLimits.givesRoomByStream`).
  nonisolated(unsafe) static let relayOptions: OpaquePointer = makeRelayOptions()

  static let failure = NGHTTP2_ERR_CALLBACK_FAILURE.rawValue

  private static func makeTable() -> OpaquePointer {
    var pointer: OpaquePointer?
    precondition(nghttp2_session_callbacks_new(&pointer) == 0, "out of memory")
    let table = pointer!
    nghttp2_session_callbacks_set_on_header_callback(table) { _, frame, name, nameCount, value, valueCount, _, user in
      connection(user).header(
        frame!.pointee.hd.stream_id, UnsafeRawBufferPointer(start: name, count: nameCount),
        UnsafeRawBufferPointer(start: value, count: valueCount))
    }
    nghttp2_session_callbacks_set_on_frame_recv_callback(table) { _, frame, user in
      connection(user).frameReceived(frame!)
    }
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(table) { _, _, streamID, data, count, user in
      connection(user).dataReceived(streamID, UnsafeRawBufferPointer(start: data, count: count))
    }
    nghttp2_session_callbacks_set_on_frame_send_callback(table) { _, frame, user in
      connection(user).frameSent(frame!)
    }
    nghttp2_session_callbacks_set_on_stream_close_callback(table) { _, streamID, code, user in
      connection(user).streamClosed(streamID, code)
    }
    nghttp2_session_callbacks_set_send_data_callback(table) { _, _, frameHeader, count, source, user in
      connection(user).sendData(
        stream(source!.pointee.ptr), frameHeader: UnsafeRawBufferPointer(start: frameHeader, count: 9), count: count)
    }
    return table
  }

  private static func makeRelayOptions() -> OpaquePointer {
    var pointer: OpaquePointer?
    precondition(nghttp2_option_new(&pointer) == 0, "out of memory")
    nghttp2_option_set_no_auto_window_update(pointer, 1)
    return pointer!
  }

  /// Supplies the DATA frames of a stream.
  static func dataProvider(of client: GRPCClientStream) -> nghttp2_data_provider {
    var provider = nghttp2_data_provider()
    provider.source.ptr = Unmanaged.passUnretained(client).toOpaque()
    provider.read_callback = { _, _, _, limit, flags, source, _ in
      stream(source!.pointee.ptr).offerOutput(limit: limit, flags: flags!)
    }
    return provider
  }
}

// Free functions: the thunks must not capture anything, not even a type.

/// The connection outlives its session, so an unretained pointer suffices.
private func connection(_ user: UnsafeMutableRawPointer?) -> GRPCClientConnection {
  Unmanaged<GRPCClientConnection>.fromOpaque(user!).takeUnretainedValue()
}

/// The connection keeps every stream until nghttp2 has reported it closed.
private func stream(_ pointer: UnsafeMutableRawPointer) -> GRPCClientStream {
  Unmanaged<GRPCClientStream>.fromOpaque(pointer).takeUnretainedValue()
}

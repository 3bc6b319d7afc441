import NIOCore

/// Limits and timeouts of a client connection.
package struct GRPCClientLimits: Sendable {
  /// The largest message accepted.
  package var maxMessageBytes = 256 * 1024 * 1024
  /// Flow-control windows for data from the server.
  package var streamWindowBytes: Int32 = 4 << 20
  package var connectionWindowBytes: Int32 = 16 << 20
  /// Whether each stream decides when the server may send it more. Otherwise it may as soon as bytes have arrived.
  var givesRoomByStream = false
  /// While calls are open: how long the server may be silent before it gets a PING, and how long it may take to answer
  /// that.
  package var keepaliveInterval: TimeAmount = .seconds(10)
  package var keepaliveTimeout: TimeAmount = .seconds(4)
  /// After a call was begun: how long the server may be silent before it gets a PING, and the shortest time between two
  /// such PINGs.
  package var answerPatience: TimeAmount = .seconds(2)
  package var questionInterval: TimeAmount = .seconds(5)
  /// Once this many bytes wait for the socket, no more are taken from the calls.
  package var socketHighWaterBytes = 256 * 1024

  package init() {}
}

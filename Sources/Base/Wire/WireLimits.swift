import NIOCore

/// Limits and timeouts of a server. The defaults are the product's; tests pass smaller ones.
package struct WireLimits: Sendable {
  // HTTP/2
  /// Streams that one connection may have open.
  package var maxConcurrentStreams: UInt32 = 1_000
  /// Flow-control windows for request bytes.
  package var streamWindowBytes: Int32 = 1 << 20
  package var connectionWindowBytes: Int32 = 16 << 20
  /// Bytes of unfinished requests that the server holds for one connection; a stream that exceeds the limit is refused.
  package var maxBufferedRequestBytes = 64 << 20
  /// How long a client may be silent before the server sends a PING (etcd's `--grpc-keepalive-interval`; nil for
  /// never), and how long the answer may take (`--grpc-keepalive-timeout`).
  package var keepaliveInterval: TimeAmount? = .hours(2)
  package var keepaliveTimeout: TimeAmount = .seconds(20)
  /// The shortest interval between two PINGs of a client with open calls (`--grpc-keepalive-min-time`; 0 for no limit).
  package var keepaliveMinimum: TimeAmount = .seconds(5)

  // gRPC
  /// The largest message received: etcd's request limit plus the overhead.
  package var maxMessageBytes = 1_572_864 + Self.grpcOverheadBytes
  /// How much larger than the largest request etcd allows a message to be.
  package static let grpcOverheadBytes = 512 * 1024

  // HTTP
  /// Names and values of one request's headers, in total.
  package var maxHeaderBytes = 16 * 1024
  package var maxBodyBytes = 8 * 1024 * 1024
  /// The largest answer message that the JSON gateway converts; it holds the whole message in memory.
  package var maxGatewayAnswerBytes = 64 * 1024 * 1024
  /// The memory for all large answers of the gateway together, until their clients have read them.
  package var maxGatewayBacklogBytes = 512 * 1024 * 1024
  /// From the opening of a connection to the end of its first request's headers.
  package var headerTimeout: TimeAmount = .seconds(10)
  /// From one answer to the end of the next request's headers.
  package var idleTimeout: TimeAmount = .seconds(120)
  /// How long a request body may pause, and how long it may take in total.
  package var bodyIdleTimeout: TimeAmount = .seconds(30)
  package var bodyTimeout: TimeAmount = .minutes(5)

  /// Connections that a server keeps open, over all its listeners; any more are closed at once.
  package var maxConnections = Int.max

  // Back-pressure
  /// A stream that has exceeded the high mark is notified when it falls below the low one. Until then a gRPC call's
  /// further messages wait; otherwise a client that sends requests without reading could make the server buffer any
  /// number of answers.
  package var streamHighWaterBytes = 512 * 1024
  package var streamLowWaterBytes = 128 * 1024
  /// Once this many bytes wait for a socket, no more are taken from the streams.
  package var socketHighWaterBytes = 256 * 1024
  package var socketLowWaterBytes = 64 * 1024

  /// Bytes of large messages that each connection builds in one turn of an event loop.
  package var madeBytesPerTurn = 256 * 1024
  /// How long a peer may take none of its pending bytes before the stream (HTTP/2, large messages only) or the
  /// connection (HTTP/1.1, WebSockets) is closed.
  package var stallTimeout: TimeAmount = .seconds(60)
  /// Unsent bytes that the kernel buffers for one TCP connection. Without this limit it holds some megabytes for each
  /// peer that does not read.
  package var socketUnsentBytes: Int32 = 128 * 1024
  /// How long a peer may be silent before the kernel probes it, and the interval between probes; the same as in etcd.
  package var socketSilence: TimeAmount = .seconds(30)

  // TLS
  package var handshakeTimeout: TimeAmount = .seconds(10)

  package init() {}
}

import EtcdAPI
import NIOCore
import SwiftProtobuf
import Wire

/// A path of the gateway and its gRPC method.
struct GatewayMethod: Sendable {
  enum Shape {
    /// One request, one answer.
    case unary
    /// One request, one answer that may take any time. The call is cancelled when its client leaves.
    case patient
    /// One request, a stream of answers.
    case serverStream
    /// Streams in both directions.
    case bidirectional
  }

  /// The path after the version ("/kv/range").
  let path: String
  let rpc: String
  let shape: Shape
  /// Encodes one JSON request for the method.
  let encodeRequest: @Sendable (ArraySlice<UInt8>) throws(GatewayRefusal) -> ByteBuffer
  /// Converts one message of the answer to JSON; nil if it cannot be decoded.
  let answerJSON: @Sendable (ByteBuffer) -> [UInt8]?

  init<Request: Message, Response: Message>(
    _ path: String, _ rpc: String, _ request: Request.Type, _ response: Response.Type, _ shape: Shape = .unary
  ) {
    self.path = path
    self.rpc = rpc
    self.shape = shape
    let byteFields = ByteFields(ofRequest: Request.protoMessageName)
    encodeRequest = { json throws(GatewayRefusal) in
      try GatewayJSON.decode(json, as: Request.self, byteFields).wireBuffer
    }
    answerJSON = { message in GatewayJSON.encode(message, of: Response.self) }
  }

  var isStream: Bool {
    switch shape {
    case .unary, .patient: false
    case .serverStream, .bidirectional: true
    }
  }
}

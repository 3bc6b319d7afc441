import EtcdAPI
import NIOCore
import SwiftProtobuf

/// The request is not valid JSON for its method.
enum GatewayRefusal: Error {
  case malformed(String)

  var text: String {
    switch self {
    case .malformed(let text): text
    }
  }
}

/// Reads and writes messages like etcd's gateway. Field names are those of the .proto files (camel case is also read),
/// 64-bit integers are strings, bytes are base64, and enumerations are names (numbers are also read). Zero values are
/// omitted.
enum GatewayJSON {
  private static let encoding: JSONEncodingOptions = {
    var options = JSONEncodingOptions()
    options.preserveProtoFieldNames = true
    return options
  }()

  /// Limits the depth of nested messages. It is the same as for protobuf, because transactions can be nested.
  private static let maxDepth = 300

  /// Decodes a request. Empty input and `null` are a message without fields. As in etcd, unknown fields are ignored. A
  /// request that has some is decoded a second time, and then unknown enumeration names count as zero.
  static func decode<M: Message>(
    _ json: ArraySlice<UInt8>, as type: M.Type, _ byteFields: ByteFields
  ) throws(GatewayRefusal) -> M {
    if json.isEmpty || json.elementsEqual("null".utf8) { return M() }
    guard json.first == UInt8(ascii: "{") else {
      throw .malformed("json: an object is expected, not \(kind(of: json.first!))")
    }
    let bytes = byteFields.tidied(Array(json))
    var options = JSONDecodingOptions()
    options.messageDepthLimit = maxDepth
    do {
      return try M(jsonUTF8Bytes: bytes, options: options)
    } catch JSONDecodingError.unknownField {
      options.ignoreUnknownFields = true
      do { return try M(jsonUTF8Bytes: bytes, options: options) } catch { throw .malformed(describe(error)) }
    } catch {
      throw .malformed(describe(error))
    }
  }

  static func encode<M: Message>(_ message: ByteBuffer, of type: M.Type) -> [UInt8]? {
    try? M(wire: message).jsonUTF8Bytes(options: encoding)
  }

  private static func kind(of first: UInt8) -> String {
    switch first {
    case UInt8(ascii: "["): "an array"
    case UInt8(ascii: "\""): "a string"
    case UInt8(ascii: "-"), 0x30...0x39: "a number"
    default: "something else"
    }
  }

  private static func describe(_ error: any Error) -> String {
    guard let error = error as? JSONDecodingError else { return "json: \(error)" }
    return switch error {
    case .malformedNumber, .leadingZero: "json: a number is malformed"
    case .numberRange: "json: a number is out of range"
    case .malformedBool: "json: true or false is expected"
    case .malformedString: "json: a string is malformed, or is not the base64 that is expected for bytes"
    case .invalidUTF8: "json: the text is not UTF-8"
    case .unrecognizedEnumValue: "json: unknown value for an enumeration"
    case .illegalNull: "json: null is not allowed here"
    case .truncated: "unexpected EOF"
    case .conflictingOneOf: "json: two fields of which only one can be set"
    case .messageDepthLimit: "json: nested too deeply"
    case .unknownField(let name): "json: unknown field \"\(name)\""
    default: "json: malformed"
    }
  }
}

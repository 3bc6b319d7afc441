import Primitives
import TextFormats

/// `DeleteObjects`: up to 1,000 objects in one request.
package struct ObjectDeletion: Hashable, Sendable {
  package enum Outcome: Hashable, Sendable {
    /// The object does not exist any longer.
    case deleted
    /// The same, but the bucket keeps it as an old version.
    case hidden
    /// It was written again since it was looked at.
    case changed
    case refused(String)
  }

  package static let maxObjects = 1_000

  private static let changeCodes: Set<String> = ["PreconditionFailed", "ConditionalRequestConflict"]

  /// Whether XML can carry this key. Some control characters it cannot, not even escaped.
  package static func canName(_ key: Bytes) -> Bool {
    guard let text = String(validating: key.array, as: UTF8.self) else { return false }
    return text.unicodeScalars.allSatisfy { scalar in
      switch scalar.value {
      case 0x9, 0xa, 0xd: true
      case 0..<0x20, 0xfffe, 0xffff: false
      default: true
      }
    }
  }

  /// - Parameters:
  ///   - onlyUnchanged: each object is deleted only if it still has its tag.
  ///   - md5: the digest of a body in base64, which S3 demands for this request.
  package static func request(
    _ objects: [StoredObject], onlyUnchanged: Bool, md5: (_ body: [UInt8]) -> String
  ) -> StoreRequest {
    var text = "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<Delete xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\">"
    for object in objects {
      text += "<Object><Key>\(escaped(object.key.string))</Key>"
      if onlyUnchanged, !object.tag.isEmpty { text += "<ETag>\(escaped(object.tag))</ETag>" }
      text += "</Object>"
    }
    text += "</Delete>"
    var request = StoreRequest("POST")
    request.query = [.init("delete", "")]
    request.body = Array(text.utf8)
    request.headers = [.init("content-md5", md5(request.body)), .init("content-type", "application/xml")]
    return request
  }

  /// What became of each object. The answer must name it as deleted.
  package static func outcomes(
    of objects: [StoredObject], parsing body: [UInt8]
  ) throws(BucketFault) -> [Bytes: Outcome] {
    let list: XMLElement
    do throws(XMLElement.Fault) { list = try XMLElement(parsing: body) } catch {
      throw .answer("the answer to a deletion is \(error)")
    }
    // Some stores answer 200 before they begin, and report an error of the whole request later.
    if list.name == "Error" { throw .answer(StoreRefusal(status: 200, body: body).description) }
    guard list.name == "DeleteResult" else { throw .answer("<\(list.name)> came instead of the deleted objects") }
    var outcomes: [Bytes: Outcome] = [:]
    for item in list.children {
      guard let key = item.first("Key").map({ Bytes($0.text) }) else { continue }
      if item.name == "Deleted" {
        outcomes[key] = item.string("DeleteMarker") == "true" ? .hidden : .deleted
      } else if item.name == "Error" {
        outcomes[key] = refusal(item.string("Code") ?? "", item.string("Message") ?? "")
      }
    }
    for object in objects where outcomes[object.key] == nil {
      outcomes[object.key] = .refused("the S3 server did not say whether the object was deleted")
    }
    return outcomes
  }

  private static func refusal(_ code: String, _ message: String) -> Outcome {
    // The object is gone, which is what was asked for.
    if code == "NoSuchKey" { return .deleted }
    return changeCodes.contains(code) ? .changed : .refused(message.isEmpty ? code : "\(code): \(message)")
  }

  private static func escaped(_ text: String) -> String {
    var escaped = ""
    for scalar in text.unicodeScalars {
      switch scalar {
      case "&": escaped += "&amp;"
      case "<": escaped += "&lt;"
      case ">": escaped += "&gt;"
      case "\"": escaped += "&quot;"
      case "\t", "\n", "\r", "\u{7f}"..."\u{9f}": escaped += "&#\(scalar.value);"
      default: escaped.unicodeScalars.append(scalar)
      }
    }
    return escaped
  }
}

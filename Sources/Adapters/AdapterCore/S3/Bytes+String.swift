import Primitives

extension Bytes {
  /// The key as text. Keys of objects are always UTF-8.
  package var string: String { String(decoding: array, as: UTF8.self) }
}

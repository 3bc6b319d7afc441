/// A value in a YAML document.
package struct YAMLNode {
  package typealias Pair = (key: YAMLNode, value: YAMLNode)

  package enum Content {
    /// Plain text is not quoted: only then do `~` and `null` mean that there is no value.
    case text(String, isPlain: Bool)
    case sequence([YAMLNode])
    case mapping([Pair])
  }

  package let content: Content
  /// The first line is 1.
  package let line: Int

  package var text: String? {
    if case .text(let text, _) = content { text } else { nil }
  }

  package var sequence: [YAMLNode]? {
    if case .sequence(let elements) = content { elements } else { nil }
  }

  /// In the order of the document. No key occurs twice.
  package var mapping: [Pair]? {
    if case .mapping(let pairs) = content { pairs } else { nil }
  }

  /// The key has no value: `name:` or `name: ~`.
  package var isNull: Bool {
    if case .text(let text, isPlain: true) = content { Self.nulls.contains(text) } else { false }
  }

  static let nulls: Set<String> = ["", "~", "null", "Null", "NULL"]
}

/// Why a text is not a YAML document.
package struct YAMLError: Error {
  package let reason: String
  package let line: Int
}

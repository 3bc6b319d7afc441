import CLibyaml

/// Reads a document with libyaml, event by event.
package final class YAMLReader {
  /// Files that nest deeper are not settings, and would use up the stack.
  private static let maxDepth = 100

  private enum Event {
    case text(String, isPlain: Bool, anchor: String?)
    case sequence(anchor: String?)
    case mapping(anchor: String?)
    case alias(String)
    /// The end of a sequence, a mapping or the document.
    case end
    case endOfText
  }

  private let bytes: UnsafeBufferPointer<UInt8>
  /// The parser has pointers to itself, so it must stay where it is.
  private let parser = UnsafeMutablePointer<yaml_parser_t>.allocate(capacity: 1)
  private var anchors: [String: YAMLNode] = [:]

  /// Returns the only document of the text, or nil if there is none.
  package static func read(_ text: String) throws(YAMLError) -> YAMLNode? {
    try Array(text.utf8).withUnsafeBufferPointer { bytes throws(YAMLError) in
      let reader = YAMLReader(bytes)
      guard let document = try reader.node(depth: 0) else { return nil }
      _ = try reader.next()
      let (event, line) = try reader.next()
      guard case .endOfText = event else { throw YAMLError(reason: "a second document begins", line: line) }
      return document
    }
  }

  /// - Parameter bytes: must outlive the reader.
  private init(_ bytes: UnsafeBufferPointer<UInt8>) {
    self.bytes = bytes
    guard yaml_parser_initialize(parser) == 1 else { fatalError("there is no memory for a YAML parser") }
    yaml_parser_set_encoding(parser, YAML_UTF8_ENCODING)
    yaml_parser_set_input_string(parser, bytes.baseAddress, bytes.count)
  }

  deinit {
    yaml_parser_delete(parser)
    parser.deallocate()
  }

  /// Returns nil at the end of the sequence, mapping or text.
  private func node(depth: Int) throws(YAMLError) -> YAMLNode? {
    let (event, line) = try next()
    guard depth < Self.maxDepth else { throw YAMLError(reason: "values are nested too deeply", line: line) }
    let node: YAMLNode
    let name: String?
    switch event {
    case .text(let text, let isPlain, let anchor):
      if isPlain, text.hasPrefix("\u{a0}") || text.contains(":\u{a0}") {
        throw YAMLError(reason: "a no-break space (U+00A0) is not white space in YAML: use a plain space", line: line)
      }
      node = YAMLNode(content: .text(text, isPlain: isPlain), line: line)
      name = anchor
    case .sequence(let anchor):
      var elements: [YAMLNode] = []
      while let element = try self.node(depth: depth + 1) { elements.append(element) }
      node = YAMLNode(content: .sequence(elements), line: line)
      name = anchor
    case .mapping(let anchor):
      node = YAMLNode(content: .mapping(try pairs(depth: depth + 1)), line: line)
      name = anchor
    case .alias(let anchor):
      guard let known = anchors[anchor] else {
        throw YAMLError(reason: "*\(anchor) is undefined: there is no &\(anchor) before it", line: line)
      }
      return known
    case .end, .endOfText: return nil
    }
    if let name { anchors[name] = node }
    return node
  }

  private func pairs(depth: Int) throws(YAMLError) -> [YAMLNode.Pair] {
    var pairs: [YAMLNode.Pair] = []
    var lines: [String: Int] = [:]
    while let key = try node(depth: depth), let value = try node(depth: depth) {
      if let name = key.text, let first = lines.updateValue(key.line, forKey: name) {
        throw YAMLError(reason: "given twice: \(name)", line: first)
      }
      pairs.append((key, value))
    }
    return pairs
  }

  private func next() throws(YAMLError) -> (Event, line: Int) {
    while true {
      var event = yaml_event_t()
      guard yaml_parser_parse(parser, &event) == 1 else { throw problem }
      defer { yaml_event_delete(&event) }
      let line = Int(event.start_mark.line) + 1
      switch event.type {
      case YAML_SCALAR_EVENT:
        let scalar = event.data.scalar
        let text = String(decoding: UnsafeBufferPointer(start: scalar.value, count: scalar.length), as: UTF8.self)
        let isPlain = scalar.style == YAML_PLAIN_SCALAR_STYLE
        return (.text(text, isPlain: isPlain, anchor: Self.string(scalar.anchor)), line)
      case YAML_SEQUENCE_START_EVENT: return (.sequence(anchor: Self.string(event.data.sequence_start.anchor)), line)
      case YAML_MAPPING_START_EVENT: return (.mapping(anchor: Self.string(event.data.mapping_start.anchor)), line)
      case YAML_ALIAS_EVENT: return (.alias(Self.string(event.data.alias.anchor) ?? ""), line)
      case YAML_SEQUENCE_END_EVENT, YAML_MAPPING_END_EVENT, YAML_DOCUMENT_END_EVENT: return (.end, line)
      case YAML_STREAM_END_EVENT: return (.endOfText, line)
      default: continue
      }
    }
  }

  private static func string(_ text: UnsafeMutablePointer<yaml_char_t>?) -> String? { text.map { String(cString: $0) } }

  /// What libyaml does not understand.
  private var problem: YAMLError {
    let parser = parser.pointee
    let texts = [parser.context, parser.problem].compactMap { $0.map { String(cString: $0) } }
    // libyaml misses a key's colon only when it has reached the next line.
    let mark = texts.first == "while scanning a simple key" ? parser.context_mark : parser.problem_mark
    let linesBefore =
      parser.error == YAML_READER_ERROR
      ? bytes.prefix(parser.problem_offset).count { $0 == UInt8(ascii: "\n") } : Int(mark.line)
    let lines = bytes.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
    let line = lines.dropFirst(linesBefore).first.map { String(decoding: $0, as: UTF8.self) } ?? ""
    let hidden = line.contains("\t") ? "a tab" : line.contains("\u{a0}") ? "a no-break space (U+00A0)" : nil
    return YAMLError(
      reason: texts.joined(separator: ", ") + (hidden.map { "; the line has \($0): use plain spaces" } ?? ""),
      line: linesBefore + 1)
  }
}

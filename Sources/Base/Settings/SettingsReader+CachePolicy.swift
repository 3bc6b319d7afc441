/// Converts policies from YAML to the form of the flag, so that a single parser suffices.
///
///     bazel: {ttl: 7d, rules: [{prefix: tmp/, ttl: 1h}], size: {high: 80GiB, low: 70GiB}, subscribers: [a, b]}
extension SettingsReader {
  /// - Parameter place: file and line of the cache.
  func cachePolicy(_ name: String, _ value: YAMLNode, place: String) throws(SettingsError) -> String {
    if value.isNull { return name }
    guard let policy = value.mapping else {
      throw SettingsError("\(place): sidecar.caches.\(name) must hold 'name: value' lines")
    }
    var fields: [String] = []
    for (field, content) in policy {
      let fieldName = field.text ?? ""
      let place = "\(place), key 'sidecar.caches.\(name).\(fieldName)'"
      let text: String
      switch fieldName {
      case "root", "exclude": text = try pathsText(of: content, place: place)
      case "callback": text = try callbackText(of: content, place: place)
      default: text = try policyText(of: content, place: place)
      }
      fields.append("\(fieldName)=\(text)")
    }
    return fields.isEmpty ? name : "\(name):\(fields.joined(separator: ","))"
  }

  /// Paths may contain the flag's separators, which are percent-encoded.
  private func pathsText(of node: YAMLNode, place: String) throws(SettingsError) -> String {
    let paths = if let text = node.text { [text] } else { try texts(of: node, place: place) }
    return paths.map { $0.replacing("%", with: "%25").replacing(",", with: "%2C").replacing("+", with: "%2B") }
      .joined(separator: "+")
  }

  /// The long form has a list in its mapping: `{socket: unix:/a.sock, kinds: [a, b]}`.
  func callbackText(of node: YAMLNode, place: String) throws(SettingsError) -> String {
    guard let mapping = node.mapping else {
      guard node.sequence == nil else { throw SettingsError("\(place): write one callback, not a list") }
      return node.isNull ? "none" : node.text ?? ""
    }
    var parts: [String] = []
    for (key, value) in mapping {
      let name = key.text ?? ""
      let text = try texts(of: value, place: place).joined(separator: "+")
      // A subscriber writes its kinds with commas.
      parts.append("\(name)=\(name == "kinds" ? text.replacing(",", with: "+") : text)")
    }
    return parts.joined(separator: ";")
  }

  /// A plain value; a list as `a+b`; a mapping as `a=1;b=2`; a list of mappings joined by `|`, each with its `prefix`
  /// first.
  private func policyText(of node: YAMLNode, place: String) throws(SettingsError) -> String {
    if let mapping = node.mapping { return try pairs(of: mapping, place: place).joined(separator: ";") }
    guard let sequence = node.sequence, sequence.contains(where: { $0.mapping != nil }) else {
      return try texts(of: node, place: place).joined(separator: "+")
    }
    var rules: [String] = []
    for element in sequence {
      guard let mapping = element.mapping,
        let prefix = mapping.first(where: { $0.key.text == "prefix" })?.value.text
      else {
        throw SettingsError("\(place): each element is a mapping with a prefix, such as {prefix: tmp/, ttl: 1h}")
      }
      rules.append(([prefix] + (try pairs(of: mapping, place: place, besides: "prefix"))).joined(separator: ";"))
    }
    return rules.joined(separator: "|")
  }

  private func pairs(
    of mapping: [YAMLNode.Pair], place: String, besides omitted: String? = nil
  ) throws(SettingsError) -> [String] {
    var pairs: [String] = []
    for (key, value) in mapping {
      guard let name = key.text, let text = value.text else {
        throw SettingsError("\(place): 'name: value' lines with plain values are expected")
      }
      if name != omitted { pairs.append("\(name)=\(text)") }
    }
    return pairs
  }
}

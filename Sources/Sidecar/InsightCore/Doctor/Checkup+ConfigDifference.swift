import TextFormats

extension Checkup {
  /// A process's config file says something that is not in force.
  package struct ConfigDifference: Hashable, Sendable {
    package var text: String
    package var remedy: String

    package init(_ text: String, remedy: String) {
      self.text = text
      self.remedy = remedy
    }

    /// Nil unless the object has this member.
    init?(in object: JSONValue) {
      guard let own = object["config_difference"], let text = own.text("text") else { return nil }
      self.init(text, remedy: own.text("remedy") ?? "")
    }

    func encode(asMemberOf writer: inout JSONWriter) {
      writer.object("config_difference") { writer in
        writer.member("text", text)
        writer.member("remedy", remedy)
      }
    }

    /// `machine` is nil for the one that has made the checkup.
    func finding(on machine: String? = nil) -> Finding {
      Finding(.note, .config, (machine.map { "on \($0), " } ?? "") + text, remedy: remedy)
    }
  }
}

extension String {
  /// The first sentence, without its period: shells show one line for each option.
  var summary: String {
    let sentence = firstRange(of: ". ").map { self[..<$0.lowerBound] } ?? self[...]
    return String(sentence.hasSuffix(".") ? sentence.dropLast() : sentence)
  }

  /// Puts a backslash before each of these characters.
  func escaped(_ characters: Set<Character>) -> String {
    reduce(into: "") { $0 += characters.contains($1) ? "\\\($1)" : "\($1)" }
  }

  /// For a place between single quotes, in bash and zsh.
  var quotedForShell: String { replacing("'", with: "'\\''") }
}

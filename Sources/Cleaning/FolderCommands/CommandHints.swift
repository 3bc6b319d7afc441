/// Advice for a word of a command line that the program does not know.
package struct CommandHints: Sendable {
  /// A longer name may have two typing errors, and is still unlike any other word.
  private static let maxLettersForOneError = 7
  private static let minAbbreviationLetters = 3

  private var advice: [String: String] = [:]

  package init(_ table: [(guesses: [String], advice: String)] = []) {
    for row in table {
      for guess in row.guesses { advice[guess] = row.advice }
    }
  }

  /// `commands` are the known words before it, and `names` the words that could stand in its place.
  func advice(for word: String, after commands: [String], among names: [String]) -> String? {
    let isFlag = word.hasPrefix("-")
    let guess = isFlag ? word : word.lowercased()
    if let text = advice[(commands + [guess]).joined(separator: " ")] { return text }
    if word.hasPrefix("--"), let text = advice[guess] { return text }
    let near = names.compactMap { name in Self.typingErrors(in: guess, for: name).map { (name: name, errors: $0) } }
    return near.min { $0.errors < $1.errors }.map { "Did you mean '\($0.name)'?" }
  }

  /// Nil if the word is another word, as `get` is beside `set`.
  private static func typingErrors(in word: String, for name: String) -> Int? {
    let typed = Array(word.drop { $0 == "-" })
    let meant = Array(name.drop { $0 == "-" })
    if typed.count >= minAbbreviationLetters, meant.starts(with: typed) { return 0 }
    // A swap of two letters is one removal and one insertion.
    let difference = meant.difference(from: typed)
    let errors = max(difference.insertions.count, difference.removals.count)
    let isSwap = typed.sorted() == meant.sorted()
    let isLong = meant.count > maxLettersForOneError
    guard typed.first == meant.first || isSwap || isLong else { return nil }
    return errors <= (isLong ? 2 : 1) ? errors : nil
  }
}

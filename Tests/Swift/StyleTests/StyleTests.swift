import Foundation
import Testing

/// Style rules for the whole repository.
@Suite("Style")
struct StyleTests {
  /// Files that hold types of their own, or extend several, are named after a type or a topic.
  @Test("A file that only extends one type is called Type+Aspect")
  func extensionFiles() {
    let declaration =
      /^(?:@\w+ )*(?:(?:public|package|final|indirect) )*(extension|struct|class|enum|actor|protocol|func|let|var) (\w+)/
    var count = 0
    for file in SourceTree.swift where file.isSource {
      let declarations = file.lines.filter { $0.first?.isLetter == true || $0.first == "@" }
        .compactMap { $0.firstMatch(of: declaration)?.output }
      let extended = Set(declarations.filter { $0.1 == "extension" }.map(\.2))
      guard let type = extended.first, extended.count == 1, declarations.allSatisfy({ $0.1 == "extension" }) else {
        continue
      }
      count += 1
      #expect(file.path.contains("/\(type)+"), "\(file.path) extends \(type)")
    }
    #expect(count > 50, "extension files are found at all")
  }

  @Test("Comments begin with the thing that they are about")
  func comments() {
    let hints = ["// Of", "// Who", "// Whatever", "// Those"]
    let beginning = /^\s*\/{2,3} (Of|Who|Whoever|Whatever|Whosoever|Those)\b/
    for file in SourceTree.texts where file.path.hasSuffix(".swift") && !file.path.contains("/Generated/") {
      for (number, line) in file.lines.enumerated() where line.has(anyOf: hints) && line.contains(beginning) {
        Issue.record("\(file.path):\(number + 1): \(line)")
      }
    }
  }

  @Test("Messages and comments say \"not a valid duration\", not \"no duration\"")
  func negations() {
    let negation = /(?:\b([Tt]here) )?\b(?:is|are) no (?!longer\b|more\b|reason\b)[a-z]/
    for file in SourceTree.texts where file.path.hasSuffix(".swift") && !file.path.contains("/Generated/") {
      for (number, line) in file.lines.enumerated() where line.has(" no ") {
        for match in line.matches(of: negation) where match.output.1 == nil {
          Issue.record("\(file.path):\(number + 1): \(line)")
        }
      }
    }
  }

  @Test("A search of code sees neither comments nor the contents of strings")
  func blanking() {
    let text = """
      // sleep(1)
      let s = "sleep(2) \\(map { "}" })" + #"\\"sleep(3)"#
      sleep(4)
      """
    let words = SwiftText(text).lines.map { $0.split(separator: " ").joined(separator: " ") }
    #expect(words == ["", "let s = +", "sleep(4)"])
  }

  @Test("No comment marks unfinished work")
  func noRemarks() throws {
    // The brackets keep this file from matching.
    let words = try Regex(#"\b(TOD[O]|FIXM[E]|XX[X])\b"#)
    let hints = ["TOD", "FIXM", "XX"]
    for file in SourceTree.texts where !file.path.contains("/Generated/") && file.text.has(anyOf: hints) {
      for (number, line) in file.lines.enumerated() where line.contains(words) {
        Issue.record("\(file.path):\(number + 1): \(line)")
      }
    }
  }

  @Test("No file names a folder of the machine that it was written on")
  func noMachinePaths() throws {
    let paths = try Regex("(^|[^A-Za-z0-9_.}~-])/(wo" + "rk|ro" + "ot|ho" + "me)/[A-Za-z0-9_.]")
    let hints = ["/wo", "/ro", "/ho"]
    for file in SourceTree.texts {
      for (number, line) in file.lines.enumerated() where line.has(anyOf: hints) && line.contains(paths) {
        Issue.record("\(file.path):\(number + 1): \(line)")
      }
    }
  }

  @Test("A sentence names every test and says what holds")
  func testNames() {
    let unnamed = /^ *@Test\b(?!\(\s*")/.anchorsMatchLineEndings()
    for file in SourceTree.swift where file.path.hasPrefix("Tests/") {
      for match in file.text.matches(of: unnamed) {
        Issue.record("\(file.path): \(file.text[match.range.lowerBound...].prefix(80))")
      }
    }
  }

  @Test("A test's name stands for one test")
  func uniqueTestNames() {
    var places: [String: String] = [:]
    for file in SourceTree.swift where file.path.hasPrefix("Tests/") {
      for match in file.text.matches(of: /@Test\(\s*"((?:[^"\\]|\\.)*)"/) {
        let name = "\(file.target): \(match.output.1)"
        if let other = places[name] { Issue.record("\(name): in \(other) and \(file.path)") }
        places[name] = file.path
      }
    }
    #expect(places.count > 200)
  }

  @Test("The sources sleep nowhere for a fixed time")
  func noThreadSleep() {
    for file in SourceTree.swift where file.isSource {
      guard file.text.has("sleep") else { continue }
      let code = SwiftText(file.text).lines
      for (number, line) in code.enumerated() where line.contains(/\b(Thread\.sleep|sleep\(\d)/) {
        Issue.record("\(file.path):\(number + 1): \(line)")
      }
    }
  }
}

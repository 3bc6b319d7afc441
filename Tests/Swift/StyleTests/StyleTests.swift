import Foundation
import Testing

/// Style rules for the whole repository.
@Suite("Style")
struct StyleTests {
  static let maxFileLines = 400
  static let maxExceptionalFileLines = 500
  static let maxFunctionLines = 60

  /// Files above the limit that contain one idea, with the reason.
  static let exceptionalFiles: [String: String] = [:]

  @Test("A file is one idea of at most 400 lines")
  func fileLength() {
    for file in SourceTree.swift {
      let limit = Self.exceptionalFiles[file.path] == nil ? Self.maxFileLines : Self.maxExceptionalFileLines
      #expect(file.lineCount <= limit, "\(file.path)")
    }
    for path in Self.exceptionalFiles.keys {
      #expect(
        SourceTree.swift.contains { $0.path == path && $0.lineCount > Self.maxFileLines }, "\(path) needs no exception")
    }
  }

  @Test("A function fits a screen: at most 60 lines")
  func functionLength() {
    var count = 0
    for file in SourceTree.swift {
      for function in FunctionSpan.all(in: file) {
        count += 1
        #expect(function.lineCount <= Self.maxFunctionLines, "\(file.path):\(function.firstLine) \(function.name)")
      }
    }
    #expect(count > 1_000, "functions are found at all")
  }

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

  @Test("The length of functions is measured correctly")
  func measure() {
    let text = """
      protocol P {
        func requirement(_ a: Int)
        func another() -> Int
      }
      func outer(
        _ f: () -> Void = { }
      ) throws -> String
      where P: Q {
        // a brace in a comment {
        let s = "a brace \\(map { "}" }) {" + #"\"{"#
        func inner() {
          { }()
        }
        return s
      }
      """
    let functions = FunctionSpan.all(in: SourceTree.File(path: "x", text: text))
    #expect(functions.map(\.name) == ["func outer", "func inner"])
    #expect(functions.map(\.firstLine) == [5, 11])
    #expect(functions.map(\.lineCount) == [11, 3])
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

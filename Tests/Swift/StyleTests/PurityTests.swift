import Testing

/// The dependency rule: a pure target takes an event and the time and appends to an output. The package manifest
/// restricts the modules that it may use; these tests restrict everything else.
@Suite("Purity")
struct PurityTests {
  /// The pure targets in the manifest, with the modules that each may import.
  static let allowedImports: [String: Set<String>] = {
    let declaration = /\bpure\(\s*"\w+\/(\w+)"(?:,\s*\[([^\]]*)\])?\s*\)/
    let manifest = SourceTree.texts.first { $0.path == "Package.swift" }?.text ?? ""
    return manifest.matches(of: declaration).reduce(into: [:]) { targets, match in
      let dependencies = (match.output.2 ?? "").split { " ,\n\"".contains($0) }.map(String.init)
      targets[String(match.output.1)] = Set(dependencies.map { $0 == "collections" ? "DequeModule" : $0 })
    }
  }()

  /// Modules outside of the pure targets that these may import.
  static let otherModules: Set<String> = ["DequeModule", "CChecksum", "CPrefetch"]

  /// Files that may import the C library, only to compare and copy memory.
  static let memoryFiles: Set<String> = [
    "Sources/Base/Primitives/Bytes.swift", "Sources/Node/Keyspace/KeyspaceLoader.swift",
    "Sources/Node/LogFormat/SegmentScanner.swift",
  ]

  private static var files: [SourceTree.File] {
    SourceTree.swift.filter { $0.isSource && allowedImports[$0.target] != nil }
  }

  @Test("A pure target imports the standard library, FoundationEssentials, Collections and other pure targets")
  func imports() {
    for file in Self.files {
      var allowed = (Self.allowedImports[file.target] ?? []).union(["FoundationEssentials"])
      if Self.memoryFiles.contains(file.path) { allowed.insert("Glibc") }
      for line in SwiftText(file.text).lines where line.has("import ") {
        guard let match = line.firstMatch(of: /^\s*(?:@\w+ )?(?:package |private |public )?import (?:\w+ )?([\w.]+)/)
        else { continue }
        #expect(allowed.contains(String(match.output.1)), "\(file.path): \(line)")
      }
    }
    for path in Self.memoryFiles { #expect(Self.files.contains { $0.path == path }, "\(path) is gone") }
  }

  @Test("A pure target has no clock, no output, no environment, no thread and no unseeded randomness")
  func noWorld() {
    let names = [
      "ContinuousClock", "SuspendingClock", "clock_gettime", "gettimeofday", "Date(", "print(", "debugPrint(",
      "readLine", "getenv", "CommandLine", "Task", "DispatchQueue", "SystemRandomNumberGenerator", "Mutex", "Atomic",
      "fopen", "stderr", "stdout",
    ]
    let random = /\.random\(|\.randomElement\(|\.shuffle\(|\.shuffled\(/
    for file in Self.files {
      for (number, line) in SwiftText(file.text).lines.enumerated() {
        for name in names where line.containsWord(name) {
          Issue.record("\(file.path):\(number + 1): \(line)")
        }
        guard line.has(anyOf: ["random", "shuffle"]), line.contains(random) else { continue }
        #expect(line.contains("using:"), "\(file.path):\(number + 1): \(line)")
      }
    }
  }

  @Test("A pure target uses only those parts of FoundationEssentials that compute")
  func pureFoundation() {
    let names = [
      "FileManager", "ProcessInfo", "Bundle", "UUID", "URL", "Locale", "TimeZone", "Calendar", "NotificationCenter",
      "timeIntervalSinceNow", "autoupdatingCurrent", "contentsOfFile", "toFile",
    ]
    // `Date` is only the home of the parser: a value of it could come from the clock.
    let calls =
      /\bDate\b(?!\.ISO8601FormatStyle\(\))|\b(Data|String)\(contentsOf:|\bformat\(\.now\b/.wordBoundaryKind(.simple)
    for file in Self.files {
      for (number, line) in SwiftText(file.text).lines.enumerated() {
        let hasCall = line.has(anyOf: ["Date", "(contentsOf:", ".now"]) && line.contains(calls)
        guard hasCall || names.contains(where: { line.containsWord($0) }) else { continue }
        Issue.record("\(file.path):\(number + 1): \(line)")
      }
    }
  }

  @Test("Only memory is touched through the C library")
  func onlyMemory() {
    let calls = /\b(open|close|read|write|time|clock|rand|random|socket|stat|malloc|printf|exit|abort|getpid)\(/
    for file in Self.files where Self.memoryFiles.contains(file.path) {
      for (number, line) in SwiftText(file.text).lines.enumerated() where !line.contains("func ") {
        #expect(!line.contains(calls), "\(file.path):\(number + 1): \(line)")
      }
    }
  }

  @Test("A pure target depends only on pure targets, Collections and the processor's own instructions")
  func dependencies() {
    #expect(Self.allowedImports.count > 10, "pure targets are found at all")
    #expect(Set(Self.files.map(\.target)) == Set(Self.allowedImports.keys))
    for (target, modules) in Self.allowedImports {
      for module in modules.subtracting(Self.otherModules) {
        #expect(Self.allowedImports[module] != nil, "\(target) depends on \(module)")
      }
    }
  }

  @Test("No target imports another target's insides, and no test needs a testable build")
  func noTestable() {
    for file in SourceTree.swift {
      for line in file.lines where line.hasPrefix("@") && line.contains("import ") {
        #expect(!line.contains(/@(testable|_spi|_implementationOnly)/), "\(file.path): \(line)")
      }
    }
  }
}

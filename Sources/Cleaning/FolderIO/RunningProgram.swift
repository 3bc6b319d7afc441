import FolderCore
import Glibc
import Primitives
import SystemCalls

/// What a process was started with. An interpreter keeps no file of its packages open, but may load one at any time.
struct RunningProgram {
  /// The project of a build folder. The paths have no links.
  struct Project {
    let path: String
    /// The outermost project that it is a member of, or itself.
    let workspace: String
    /// See `Unit.interpreters`.
    let interpreters: [String]
  }

  /// The environment that a process was started with.
  struct Variables {
    private let words: [String]

    init(of id: Int32) { words = RunningProgram.words(in: "/proc/\(id)/environ") }

    subscript(name: String) -> String? {
      let prefix = "\(name)=".utf8
      return words.first { $0.utf8.starts(with: prefix) }.map { String($0.dropFirst(prefix.count)) }
    }
  }

  private static let maxFileBytes = 4 << 20
  private static let pythons = ["python", "pypy"]
  static let signOfEnvironment = "pyvenv.cfg"

  private let id: Int32
  /// The file name of its executable.
  private let name: String
  private let workingFolder: String
  /// Its first word, and the first argument that is not a flag.
  private let command: [String]
  private let arguments: [String]
  /// It has replaced its command line with a title, as the server of Next.js does.
  private let hasTitle: Bool
  /// The virtual environments that a Python may run in, without links.
  private let environments: [String]

  /// Nil if the process has ended, or is closed to this user.
  init?(id: Int32) {
    guard let executable = Self.target(of: "/proc/\(id)/exe"), let folder = Self.target(of: "/proc/\(id)/cwd") else {
      return nil
    }
    let words = Self.words(in: "/proc/\(id)/cmdline")
    self.id = id
    name = FolderPath(FolderPath(executable.utf8).lastName).pathText
    workingFolder = folder
    arguments = Array(words.dropFirst())
    command = (words.prefix(1) + arguments.filter { !$0.hasPrefix("-") }.prefix(1)).map { Self.path($0, in: folder) }
    hasTitle = words.count == 1 && words[0].split(separator: "/").last != name[...]
    let isPython = Self.pythons.contains(where: name.hasPrefix)
    environments = isPython ? Self.environments(of: id, startedAs: words.first ?? name, in: folder) : []
  }

  /// The path has no links. `project` is nil unless the folder is a build folder.
  func needs(_ folder: String, of project: Project?) -> Bool {
    if environments.contains(where: { $0.path(below: folder) != nil }) { return true }
    if command.contains(where: { Self.file($0, liesIn: folder) }) { return true }
    guard let project, project.interpreters.contains(where: name.hasPrefix) else { return false }
    if workingFolder.path(below: project.workspace) != nil { return true }
    if hasTitle, Workspace.folders(above: project.path).contains(workingFolder) { return true }
    return namedPaths.contains { $0.path(below: project.path) != nil }
  }

  /// The virtual environments from which it, or a Python that it starts, may load packages. `uv run` puts several at the
  /// beginning of `PATH`.
  var searchedEnvironments: [String] {
    func isEnvironment(_ folder: String) -> Bool { ForeignPaths.exists("\(folder)/\(Self.signOfEnvironment)") }
    let variables = Variables(of: id)
    guard !environments.isEmpty || variables["VIRTUAL_ENV"] != nil else { return [] }
    let searched = (variables["PATH"] ?? "").split(separator: ":").map { Self.path("\($0)/..", in: workingFolder) }
    let own = environments.flatMap { [$0, "\($0)/.."] }
    return ForeignPaths.resolved(searched.prefix(while: isEnvironment) + own.filter(isEnvironment))
  }

  /// The existing paths among the arguments, also in `--flag=PATH` and in a class path. They have no links.
  private var namedPaths: [String] {
    let words = arguments.flatMap { $0.split { $0 == "=" || $0 == ":" } }
    return ForeignPaths.existing(words.map { Self.path(String($0), in: workingFolder) })
  }

  /// The activated environment, and the one in whose `bin` the command lies. A link may lead to either.
  private static func environments(of id: Int32, startedAs command: String, in folder: String) -> [String] {
    let variables = Variables(of: id)
    let searched = (variables["PATH"] ?? "").split(separator: ":").map { "\($0)/\(command)" }
    let candidates = (command.contains("/") ? [command] : searched).map { path($0, in: folder) }
    let bins = ForeignPaths.look(at: candidates, stopsAtFirst: true) { file in
      access(file, F_OK) == 0 ? resolvedPath(FolderPath(file.utf8).parentPath.pathText) : nil
    }
    let activated = variables["VIRTUAL_ENV"].flatMap { $0.isEmpty ? nil : path($0, in: folder) }
    return ForeignPaths.resolved(activated.map { [$0] } ?? []) + bins.compactMap(\.self)
  }

  private static func path(_ word: String, in folder: String) -> String {
    word.hasPrefix("/") ? word : "\(folder)/\(word)"
  }

  /// The file itself may be a link, as an environment's `python` is. Only a likely path is resolved, which saves time.
  private static func file(_ path: String, liesIn folder: String) -> Bool {
    let above = FolderPath(path.utf8).parentPath
    guard above.names.contains(Array(FolderPath(folder.utf8).lastName)) else { return false }
    return ForeignPaths.resolved([above.pathText]).contains { $0.path(below: folder) != nil }
  }

  static func target(of link: String) -> String? {
    var text = [CChar](repeating: 0, count: Int(PATH_MAX))
    let count = readlink(link, &text, text.count)
    return count > 0 ? text[..<count].map { UInt8(truncatingIfNeeded: $0) }.pathText : nil
  }

  private static func words(in file: String) -> [String] {
    ((try? WholeFile.read(file, maxBytes: maxFileBytes).get()) ?? []).split(separator: 0).map {
      FolderPath($0).pathText
    }
  }
}

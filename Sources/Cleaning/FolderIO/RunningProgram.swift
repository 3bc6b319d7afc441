import FolderCore
import Glibc
import SystemCalls

/// What a process was started with. An interpreter keeps no file of its packages open, but may load one at any time.
struct RunningProgram {
  private static let maxFileBytes = 4 << 20
  private static let environmentPrefix = "VIRTUAL_ENV="

  /// The file name of its executable.
  private let name: String
  private let workingFolder: String
  /// Its first word, and the first argument that is not a flag.
  private let command: [String]
  private let environment: String?

  /// Nil if the process has ended, or is closed to this user.
  init?(id: Int32) {
    guard let executable = Self.target(of: "/proc/\(id)/exe"), let folder = Self.target(of: "/proc/\(id)/cwd") else {
      return nil
    }
    let words = Self.words(in: "/proc/\(id)/cmdline")
    name = FolderPath(FolderPath(executable.utf8).lastName).pathText
    workingFolder = folder
    command = (words.prefix(1) + words.dropFirst().filter { !$0.hasPrefix("-") }.prefix(1)).map {
      $0.hasPrefix("/") ? $0 : "\(folder)/\($0)"
    }
    let variables = name.hasPrefix("python") ? Self.words(in: "/proc/\(id)/environ") : []
    environment = variables.first { $0.hasPrefix(Self.environmentPrefix) }.map {
      String($0.dropFirst(Self.environmentPrefix.count))
    }
  }

  /// The paths have no links. `project` is nil unless the folder is a build folder.
  func needs(_ folder: String, of project: String?, interpreters: [String]) -> Bool {
    if environment == folder || command.contains(where: { Self.file($0, liesIn: folder) }) { return true }
    guard let project, interpreters.contains(where: name.hasPrefix) else { return false }
    return workingFolder.path(below: project) != nil || command.dropFirst().contains { Self.file($0, liesIn: project) }
  }

  /// The file itself may be a link, as an environment's `python` is. Only a likely path is resolved, because a file server may hang.
  private static func file(_ path: String, liesIn folder: String) -> Bool {
    let above = FolderPath(path.utf8).parentPath
    guard above.names.contains(Array(FolderPath(folder.utf8).lastName)) else { return false }
    return resolvedPath(above.pathText).path(below: folder) != nil
  }

  private static func target(of link: String) -> String? {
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

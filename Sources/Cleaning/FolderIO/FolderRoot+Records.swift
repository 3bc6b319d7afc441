import FolderCore
import Glibc
import SystemCalls
import ToolProfiles

/// Reads a tool's own list of what it can make or fetch again: see `Layout.record`. What cannot be read lists nothing.
extension FolderRoot {
  private static let maxRecordBytes = 16 << 20

  /// Without `opensEntries`, it reads no file that a watch would take for a use.
  func withRecord(_ tool: ToolFolder, opensEntries: Bool) -> ToolFolder {
    switch tool.layout.record {
    case nil: tool
    case .devpiMirrors: tool.having(recorded: devpiMirrors(in: tool.location))
    case .dotNetOutputs:
      tool.having(
        recorded: .init(replaceable: DotNetOutputs(root: self, bin: tool.location).paths(readsObj: opensEntries)))
    }
  }

  /// Nil if the file cannot be read, or is too large.
  func record(at path: FolderPath) -> [UInt8]? {
    guard let status = try? status(path), status.isFile, status.st_size <= Self.maxRecordBytes else { return nil }
    return try? head(of: path, maxBytes: status.st_size)
  }

  private func devpiMirrors(in server: FolderPath) -> ToolFolder.Recorded {
    guard let descriptor = try? open(server.appending(name: ".sqlite".utf8)) else { return .init() }
    defer { close(descriptor) }
    let file = SQLiteFile { offset, count in
      var bytes = [UInt8](repeating: 0, count: count)
      return pread(descriptor, &bytes, count, offset) == count ? bytes : nil
    }
    guard let database = file.map(DevpiDatabase.init), let needed = database.filesOfLastChange else { return .init() }
    let files = FolderPath("+files".utf8)
    let mirrors = names(in: server.appending(name: files)).flatMap { user in
      database.mirrors(of: user).map { FolderPath(names: [files, user, $0]) }
    }
    return .init(replaceable: Set(mirrors), needed: needed)
  }
}

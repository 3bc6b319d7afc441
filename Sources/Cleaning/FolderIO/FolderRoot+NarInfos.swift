import FolderCore
import Glibc
import Primitives
import SystemCalls
import TextFormats
import ToolProfiles

/// Reads a binary cache of Nix.
extension FolderRoot {
  private static let narInfoEnding = ".narinfo".utf8
  private static let maxNarInfoBytes = 1 << 20

  func narInfoGraph(of tool: ToolFolder) -> NarInfoGraph {
    var paths: [FolderPath: NarInfoGraph.StorePath] = [:]
    var unreadable: FolderPath?
    do throws(SystemError) {
      let listing = try list(tool.path)
      while let name = try listing.next() {
        guard name.nameBytes.suffix(Self.narInfoEnding.count).elementsEqual(Self.narInfoEnding) else { continue }
        let file = tool.path.appending(name: name.nameBytes)
        paths[file] = storePath(at: file)
        if paths[file] == nil, !lacks(file) { unreadable = file }
      }
    } catch { unreadable = tool.path.appending(name: "*.narinfo".utf8) }
    return NarInfoGraph(paths, unreadable: unreadable)
  }

  /// Nil if the narinfo cannot be read.
  private func storePath(at file: FolderPath) -> NarInfoGraph.StorePath? {
    guard let own = try? status(file), own.isFile, own.st_size <= Self.maxNarInfoBytes,
      let text = try? head(of: file, maxBytes: own.st_size)
    else { return nil }
    let hash = file.lastName.dropLast(Self.narInfoEnding.count)
    let key = NixKey(folder: Bytes(file[..<file.nameStart]), hash: Bytes(hash))
    do {
      let needs = key.needs(of: try NarInfo(text))
      let archive = needs.nar.flatMap { try? status($0.array) }
      return NarInfoGraph.StorePath(
        times: [own, archive].compactMap { $0.map(times) }, needs: (needs.all + [key.listing]).map(\.array))
    } catch {
      return error == .noURL ? NarInfoGraph.StorePath(times: [], needs: []) : nil
    }
  }
}

extension Membership {
  /// The binary cache of Nix in which narinfo files may need this entry.
  var nixCache: ToolFolder? { if case .narInfos? = unit?.pointers { tool } else { nil } }
}

import FolderCore
import SystemCalls

/// The file in a data directory that keeps the judgement of a cache's folder. It is not in the folder itself, where a
/// client could replace it.
package struct JudgementFile: Sendable {
  private static let maxBytes = 256 << 20

  private let path: String

  package init(cache: String, dataDirectory: String) { path = "\(dataDirectory)/\(Self.name(of: cache))" }

  package static func name(of cache: String) -> String { "judgement-\(cache)" }

  /// The stored judgement if it is about this folder, and still holds with these settings.
  package func judgement(of root: FolderRoot, _ settings: FolderSettings) throws(FolderError) -> FolderJudgement? {
    guard settings.needsJudgement, let stored = try read(), stored.identity == root.lastingIdentity else { return nil }
    let holds = stored.basis == settings.basisOfJudgement && !Self.hasLostItsReason(stored, in: root)
    return holds ? stored : nil
  }

  /// Whether the user has taken away what has kept the root.
  private static func hasLostItsReason(_ judgement: FolderJudgement, in root: FolderRoot) -> Bool {
    switch judgement.root {
    case .plain, .open: return false
    case .tool(let name): return root.toolOfRoot(named: name) == nil
    case .kept(let doubt):
      let hasOwnSigns = doubt.kind != .partOfStore && !doubt.signs.isEmpty
      return hasOwnSigns ? doubt.signs.allSatisfy { root.lacks(FolderPath($0.utf8)) } : root.isEmpty
    }
  }

  private func read() throws(FolderError) -> FolderJudgement? {
    let bytes: [UInt8]
    do { bytes = try WholeFile.read(path, maxBytes: Self.maxBytes).get() } catch {
      guard !error.isAbsent else { return nil }
      throw FolderError(path: path, reason: error.reason, remedy: "let this user read it")
    }
    do { return try FolderJudgement(decoding: bytes) } catch {
      switch error {
      case .damaged:
        throw FolderError(path: path, reason: "it is damaged", remedy: "remove it, so that the folder is judged again")
      case .laterVersion(let version):
        throw FolderError(
          path: path, reason: "it has format \(version), which this program does not know",
          remedy: "use the program that wrote it, or a later one")
      }
    }
  }

  /// Returns why it could not be written, or nil.
  package func store(_ judgement: FolderJudgement) -> String? {
    WholeFile.replace(path, with: judgement.encoded()).map { "\(path): \($0)" }
  }
}

import FolderCore
import Glibc
import Primitives
import SystemCalls
import TextFormats

extension FolderRoot {
  /// The true path of the folder in which this runner has its workspaces, which need not exist yet. Nil unless `runner`
  /// is the folder of GitHub's runner or of Jenkins.
  package func workFolder(ofRunnerAt runner: FolderPath = []) -> String? {
    let folder = shown(runner)
    guard has(".runner", in: runner) else {
      let isJenkins = ["remoting", "remoting.jar", "config.xml"].contains { has($0, in: runner) }
      return isJenkins ? resolvedPath("\(folder)/workspace") : nil
    }
    // The runner writes a byte-order mark.
    let text = ForeignFile("\(folder)/.runner").bytes.drop { $0 != UInt8(ascii: "{") }
    guard case .text(let name)? = (try? JSONValue(parsing: Array(text)))?["workFolder"] else {
      return resolvedPath("\(folder)/_work")
    }
    return resolvedPath(name.hasPrefix("/") ? name : "\(folder)/\(name)")
  }

  /// Whether a walk of the root would come to this path, which has no links.
  package func reaches(_ absolute: String) -> Bool {
    guard let inner = absolute.path(below: resolvedPath(path)) else { return false }
    guard !inner.isEmpty, let status = try? status(FolderPath(inner.utf8)) else { return true }
    return !isMount(inner, in: descriptor, status)
  }
}

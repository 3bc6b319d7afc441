import Foundation
import PackagePlugin

/// Puts the web page and the meanings of the API's fields into the program whenever their files have changed.
@main
struct EmbedFiles: BuildToolPlugin {
  func createBuildCommands(context: PluginContext, target: Target) throws -> [Command] {
    func embed(_ name: String, from inputs: [URL], into file: String) -> Command {
      let script = context.package.directoryURL.appending(path: "Config/helpers/embed-\(name)")
      let output = context.pluginWorkDirectoryURL.appending(path: file)
      return .buildCommand(
        displayName: "Embedding the \(name)", executable: script, arguments: [output.path],
        inputFiles: inputs + [script], outputFiles: [output])
    }
    let web = target.directoryURL.appending(path: "Page/Web")
    let page = try FileManager.default.contentsOfDirectory(atPath: web.path).sorted().map { web.appending(path: $0) }
    let meanings = target.directoryURL.appending(path: "OpenAPI/meanings.txt")
    return [
      embed("page", from: page, into: "StatusPage+HTML.swift"),
      embed("meanings", from: [meanings], into: "APIMeanings+Text.swift"),
    ]
  }
}

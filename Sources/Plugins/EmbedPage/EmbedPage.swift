import Foundation
import PackagePlugin

/// Runs `Config/embed-page` whenever a file of the page has changed.
@main
struct EmbedPage: BuildToolPlugin {
  func createBuildCommands(context: PluginContext, target: Target) throws -> [Command] {
    let script = context.package.directoryURL.appending(path: "Config/embed-page")
    let output = context.pluginWorkDirectoryURL.appending(path: "StatusPage+HTML.swift")
    let web = target.directoryURL.appending(path: "Page/Web")
    let inputs = try FileManager.default.contentsOfDirectory(atPath: web.path).sorted().map { web.appending(path: $0) }
    return [
      .buildCommand(
        displayName: "Embedding the page", executable: script, arguments: [output.path], inputFiles: inputs + [script],
        outputFiles: [output])
    ]
  }
}

import ArgumentParser
import CommandSupport
import FoundationEssentials

/// `leasehold manual`, for those who package the program.
struct ManualCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "manual", abstract: "Write the manual pages into a folder.", shouldDisplay: false)

  @Argument(help: "The folder is created if it does not exist.", completion: .directory)
  var folder: String

  func run() throws {
    let root = try CommandTree.read()
    do {
      try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
      for command in [root] + root.subcommands {
        let page = ManualPage(command: command, root: root)
        try page.text.write(toFile: "\(folder)/\(page.fileName)", atomically: true, encoding: .utf8)
      }
    } catch {
      throw CommandFailure("the manual pages cannot be written to \(folder): \(error)")
    }
  }
}

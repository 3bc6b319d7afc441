import CommandSupport
import LeaseholdServiceSupport
import Primitives

/// The manual page of a command, or of the whole program.
struct ManualPage {
  let command: CommandTree
  /// The program.
  let root: CommandTree

  private static let program = "leasehold"
  private static let section = 1

  /// `leasehold-node`.
  var name: String { ([Self.program] + command.path).joined(separator: "-") }
  var fileName: String { "\(name).\(Self.section)" }

  var text: String {
    var page = Roff()
    page.header(name, section: Self.section, source: "Leasehold \(Version.own)")
    page.heading("NAME")
    page.paragraphs("\(name) - \(command.abstract.withoutPeriod)")
    page.heading("SYNOPSIS")
    if command.path.isEmpty {
      page.paragraph("\(Roff.bold(Self.program)) \(Roff.italic("command")) [\(Roff.italic("options"))]")
    } else {
      for each in command.all where each.subcommands.isEmpty { page.paragraph(synopsis(of: each)) }
    }
    page.heading("DESCRIPTION")
    page.paragraphs(command.abstract)
    page.paragraphs(command.discussion)
    if command.path.isEmpty {
      addCommands(to: &page)
      addExitStatus(to: &page)
    } else if command.subcommands.isEmpty {
      add(command, to: &page)
    } else {
      addSubcommands(to: &page)
    }
    page.heading("SEE ALSO")
    page.paragraph(Self.references(command.path.isEmpty ? root.subcommands : [root]))
    return page.text
  }

  private static func references(_ commands: [CommandTree]) -> String {
    commands.map { Roff.bold(ManualPage(command: $0, root: $0).name) + "(\(section))" }.joined(separator: ", ")
  }

  private func synopsis(of command: CommandTree) -> String {
    var words = [Roff.bold(([Self.program] + command.path).joined(separator: " "))]
    words += command.options.filter { !$0.isOptional }.map(\.term)
    if command.options.contains(where: \.isOptional) { words.append("[\(Roff.italic("options"))]") }
    words += command.operands.map(\.usage)
    return words.joined(separator: " ")
  }

  private func addCommands(to page: inout Roff) {
    page.heading("COMMANDS")
    for each in command.subcommands { page.item(Self.references([each]), Roff.marked(each.abstract)) }
  }

  private func addSubcommands(to page: inout Roff) {
    for each in command.subcommands {
      page.heading(each.path.joined(separator: " "))
      page.paragraphs(each.abstract)
      page.paragraphs(each.discussion)
      for argument in each.operands + each.options { argument.add(to: &page) }
    }
  }

  private func add(_ command: CommandTree, to page: inout Roff) {
    if !command.operands.isEmpty { page.heading("ARGUMENTS") }
    for operand in command.operands { operand.add(to: &page) }
    if command.options.contains(where: { $0.fileKey != nil }) { addCacheSettings(to: &page) }
    page.heading("OPTIONS")
    for section in command.sections {
      if !section.title.isEmpty { page.subheading(section.title) }
      for option in section.options { option.add(to: &page) }
    }
  }

  private func addCacheSettings(to page: inout Roff) {
    page.heading("SETTINGS OF CACHES")
    page.paragraphs(CacheSetup.forms)
    for (title, settings) in CacheSetup.groups {
      page.subheading(title)
      for setting in settings { page.item(Roff.bold(setting.name), Roff.marked(setting.text)) }
    }
  }

  private func addExitStatus(to page: inout Roff) {
    page.heading("EXIT STATUS")
    let codes = CommandFailure.Code.allCases.map { ($0.rawValue, $0.meaning) }
    // A node ends with 74 by itself.
    for (code, meaning) in (codes + [(0, "Done."), (74, "A node has stopped because of a disk error.")]).sorted(by: <) {
      page.item(Roff.bold("\(code)"), meaning)
    }
  }
}

extension CommandTree.Argument {
  /// `--cache name`, in the markup of the page.
  fileprivate var term: String {
    let names = names.map(Roff.bold).joined(separator: ", ")
    return kind == .flag ? names : "\(names) \(Roff.italic(valueName))"
  }

  /// An operand as the synopsis shows it.
  fileprivate var usage: String {
    let value = Roff.italic(valueName) + (isRepeatable ? "..." : "")
    if followsDashes { return "[\(Roff.bold("--")) \(value)]" }
    return isOptional ? "[\(value)]" : value
  }

  fileprivate func add(to page: inout Roff) {
    page.item(kind == .operand ? Roff.italic(valueName) : term, Roff.marked(help))
    var facts: [String] = []
    if let variable { facts.append("Variable: \(Roff.bold(variable))") }
    if let fileKey { facts.append("Key in the file: \(Roff.bold(fileKey))") }
    if let standard { facts.append("Default: \(Roff.bold(standard))") }
    if !facts.isEmpty { page.lineBreak(facts.joined(separator: ". ") + ".") }
  }
}

extension CommandFailure.Code {
  fileprivate var meaning: String {
    switch self {
    case .failed: "Any other failure."
    case .unknown: "There is no such entry, cache or confirmation."
    case .evicting: "The entry is being evicted and cannot be kept."
    case .limitNotReached: "`clean` could not delete enough to reach its size or free-space limit."
    case .refused: "`confirm ask` was rejected, or the pipeline of `pipeline show` is cancelled."
    case .timedOut: "Nobody has answered `confirm ask` in time."
    case .usage: "Wrong usage."
    case .unavailable: "The sidecar or its store does not answer."
    case .notPermitted: "Not permitted."
    case .lost: "The leadership or the lock was lost, or not obtained in time."
    }
  }
}

extension String {
  fileprivate var withoutPeriod: String { hasSuffix(".") ? String(dropLast()) : self }
}

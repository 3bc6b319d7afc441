import ArgumentParser
import LeaseholdNodeAccess
import TextFormats

/// A command as its users see it, for the manual pages and the completions.
struct CommandTree {
  /// An option, a flag or an operand.
  struct Argument {
    enum Kind: String {
      case option, flag
      case operand = "positional"
    }

    var kind: Kind
    /// With their dashes; empty for an operand.
    var names: [String]
    /// The placeholder for the value.
    var valueName: String
    var help: String
    var standard: String?
    var isOptional = true
    var isRepeatable = false
    /// The operand is a command of the user's, which follows `--`.
    var followsDashes = false
    var values = ValueKind.text
    /// The other ways to give a setting.
    var variable: String?
    var fileKey: String?
  }

  struct Section {
    var title: String
    var options: [Argument]
  }

  /// Without the program's name: `["pki", "issue"]`.
  var path: [String]
  var abstract: String
  /// Paragraphs, one a line.
  var discussion: String
  var sections: [Section]
  var operands: [Argument]
  /// Without hidden ones.
  var subcommands: [CommandTree]

  /// The last word of the path; empty for the whole program.
  var name: String { path.last ?? "" }
  var options: [Argument] { sections.flatMap(\.options) }

  /// This command and all below it.
  var all: [CommandTree] { [self] + subcommands.flatMap(\.all) }
}

extension CommandTree {
  /// The whole program, as the argument parser describes it. The settings of `node` and `sidecar` are in tables of
  /// their own.
  static func read() throws(JSONFailure) -> CommandTree {
    let text = Leasehold._dumpHelp().utf8
    guard let command = try JSONValue(parsing: text, maxBytes: text.count)["command"] else {
      preconditionFailure("the argument parser describes no command")
    }
    return CommandTree(command, below: nil)
  }

  private init(_ json: JSONValue, below parent: [String]?) {
    let name = json["commandName"].string
    let path = parent.map { $0 + [name] } ?? []
    let arguments = json["arguments"].elements.filter(\.isShown).map(Argument.init)
    self.path = path
    abstract = json["abstract"].string
    discussion = json["discussion"].string
    sections = [Section(title: "", options: arguments.filter { $0.kind != .operand })]
    operands = arguments.filter { $0.kind == .operand }
    subcommands = json["subcommands"].elements.filter { $0.isShown && $0["commandName"].string != "help" }.map {
      CommandTree($0, below: path)
    }
    if let settings = Self.settings(of: path) {
      sections = settings + [Section(title: "Other", options: options)]
      operands = []
    }
  }
}

extension CommandTree.Argument {
  fileprivate init(_ json: JSONValue) {
    guard let kind = Kind(rawValue: json["kind"].string) else {
      preconditionFailure("the argument parser has a new kind of argument: \(json["kind"].string)")
    }
    let names = json["names"].elements.map { ($0["kind"].string == "long" ? "--" : "-") + $0["name"].string }
    self.init(
      kind: kind, names: names, valueName: json["valueName"].string, help: json["abstract"].string,
      standard: json["defaultValue"].map { $0.plainText })
    isOptional = json["isOptional"] == .bool(true)
    isRepeatable = json["isRepeating"] == .bool(true)
    followsDashes = json["parsingStrategy"].string == "postTerminator"
    let words = json["allValues"].elements.map(\.plainText)
    values = words.isEmpty ? ValueKind(name: names.last ?? "", valueName: valueName) : .words(words)
  }
}

extension JSONValue {
  /// Whether the argument parser shows this command or argument in its help.
  fileprivate var isShown: Bool { self["shouldDisplay"] != .bool(false) }
}

extension JSONValue? {
  /// Empty for a member that is absent.
  fileprivate var string: String { if case .text(let text)? = self { text } else { "" } }
  fileprivate var elements: [JSONValue] { if case .array(let values)? = self { values } else { [] } }
}

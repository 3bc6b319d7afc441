import CommandSupport
import HostSupport
import InsightCore
import LeaseholdNodeAccess
import NodeChoice
import Primitives
import TextFormats

/// What `doctor` has found on one node or in all watches, and how it prints that.
struct DoctorReport {
  let node: LocalNode
  var findings: [Finding]
  var facts = JSONValue.null
  /// Takes the place of the findings that are well.
  var overview: WatchOverview?

  static func isWell(_ reports: [DoctorReport]) -> Bool { !reports.flatMap(\.findings).contains { $0.mark == .fault } }

  /// Several reports get a heading each.
  static func show(_ reports: [DoctorReport]) {
    for (place, report) in reports.enumerated() {
      if place > 0 { print("") }
      if reports.count > 1 { print("\(report.node.name.printable):") }
      for line in report.lines { print(line) }
    }
  }

  private var lines: [String] {
    guard let overview else { return Self.lines(findings) }
    return overview.lines(beside: findings) + Self.lines(overview.troubles(among: findings))
  }

  /// One line for each finding, followed by a line with the remedy if there is one.
  private static func lines(_ findings: [Finding]) -> [String] {
    var table = TextTable([.left(""), .left(""), .left(""), .left("")])
    for finding in Finding.shortened(findings) {
      table.add([finding.mark.sign, finding.cache ?? "", shownTopic(of: finding), finding.text.printable])
      if let remedy = finding.remedy { table.add(["", "", "", "→ \(remedy.printable)"]) }
    }
    return table.lines(hasHead: false)
  }

  /// The topic for people. JSON keeps the released name.
  private static func shownTopic(of finding: Finding) -> String {
    switch finding.topic {
    case .hearing: "reports"
    case .janitor: "subscriber"
    case .sweeps: "bulk reads"
    case .folder where finding.text.namesEngine: "engine"
    default: finding.topic.rawValue
    }
  }

  /// The facts are those of the first report.
  static func jsonText(_ reports: [DoctorReport]) -> String {
    let findings = reports.flatMap { $0.jsonFindings(namingNode: reports.count > 1) }
    return JSONValue.object([
      JSONMember("well", .bool(isWell(reports))), JSONMember("findings", .array(findings)),
      JSONMember("facts", reports[0].facts),
    ]).jsonText
  }

  private func jsonFindings(namingNode: Bool) -> [JSONValue] {
    findings.map { finding in
      var members = [
        JSONMember("mark", .text(finding.mark.rawValue)), JSONMember("topic", .text(finding.topic.rawValue)),
        JSONMember("text", .text(finding.text)),
      ]
      if let kind = finding.kind { members.append(JSONMember("kind", .text(kind.rawValue))) }
      if let cache = finding.cache { members.append(JSONMember("cache", .text(cache))) }
      if let remedy = finding.remedy { members.append(JSONMember("remedy", .text(remedy))) }
      if namingNode { members.append(JSONMember("node", .text(node.place == .watch ? "watch" : node.apiAddress))) }
      return JSONValue.object(members)
    }
  }
}

extension Finding.Mark {
  fileprivate var sign: String {
    switch self {
    case .well: "✓"
    case .note: "!"
    case .fault: "✗"
    }
  }
}

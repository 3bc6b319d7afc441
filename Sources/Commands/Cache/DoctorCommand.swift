import ArgumentParser
import FolderCommands
import HostSupport
import InsightCore
import NIOCore
import NIOHTTP1
import Primitives
import TextFormats
import Wire

struct DoctorCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "doctor",
    abstract: "Check that Leasehold sees uses of the cache and can delete entries, and suggest fixes.",
    discussion: """
      For the user's own watches, it shows their disks and what is wrong; with --cache, it shows every check. \
      The exit code is 0 if nothing is wrong, and 1 if a check has failed (marked with a cross).
      """)

  @OptionGroup var connection: APIOptions
  @Option(help: "Check only this cache and the components that all caches share (default: all caches).")
  var cache: String?
  @Flag(help: "Print the findings, and the data that they are based on, as JSON.")
  var json = false

  private struct Examination {
    let diagnosis: Diagnosis
    let checkup: Checkup
    let facts: JSONValue
  }

  private static let connectTimeout = TimeAmount.seconds(2)
  private static let answerTimeout = TimeAmount.seconds(8)

  func run() async throws {
    let asksAll = !connection.isGiven && (try? CacheOptions.name(cache)) == nil
    let watches = asksAll ? LocalWatch.all.filter { $0.isRunning || $0[.unit] != nil } : []
    let running = watches.filter(\.isRunning)
    let names = running.map(\.cache)
    var all: [Examination] = []
    for name in names { all.append(try await examine(name)) }
    if watches.isEmpty { all = [try await examine(cache)] }
    var findings = all.enumerated().flatMap { place, one in
      one.diagnosis.findings.map { finding in
        var named = finding
        if names.count > 1 { named.cache = names[place] }
        return named
      }
    }
    findings += watches.filter { !names.contains($0.cache) }.map {
      Finding(
        .fault(.uncleanedFolder), $0.cache, .folder, "\($0.root ?? $0.cache) is not being watched",
        remedy: "see `\($0.systemctlCommand("status") ?? "")`")
    }
    for disk in SplitDisk.all(among: names.isEmpty ? [] : all.flatMap(\.checkup.caches)) {
      let command = (["leasehold", "watch"] + disk.roots + ["--min-free", disk.minimum]).map(\.shellWord)
      findings.append(disk.finding(remedy: "stop these watches, and run one: `\(command.joined(separator: " "))`"))
    }
    let ended = asksAll ? LocalWatch.all.filter { $0.root != nil && $0[.unit] == nil && !names.contains($0.cache) } : []
    findings += ended.map {
      Finding(.note, $0.cache, .folder, "\($0.root ?? $0.cache) is not being watched", remedy: "run `\($0.command)`")
    }
    // With several watches, the facts are those of the working directory's, or of the first.
    let place = (try? LocalWatch.find(cache: nil)).flatMap { names.firstIndex(of: $0.cache) } ?? 0
    if json {
      print(Self.jsonText(findings, all.isEmpty ? .null : all[place].facts))
    } else if names.isEmpty {
      for line in Self.lines(findings) { print(line) }
    } else {
      let overview = try await overview(of: Array(zip(running, all)))
      for line in overview.lines(beside: findings) + Self.lines(overview.troubles(among: findings)) { print(line) }
    }
    if findings.contains(where: { $0.mark == .fault }) { throw ExitCode(CommandFailure.Code.failed.rawValue) }
  }

  private func overview(of watches: [(LocalWatch, Examination)]) async throws -> WatchOverview {
    var overview = WatchOverview()
    for (watch, examination) in watches {
      guard let cache = examination.checkup.caches.first else { continue }
      let answer = try await connection.client(for: watch.cache).send(.GET, "/v1/caches/\(watch.cache)/disk")
      // A watch of an earlier release does not know the request.
      let account = answer.status == 200 ? try JSONValue.answer(answer.body) : .null
      overview.add(cache, root: watch.root ?? watch.cache, account: account)
    }
    return overview
  }

  private func examine(_ watch: String?) async throws -> Examination {
    var limits = WebClient.Limits()
    limits.connectTimeout = Self.connectTimeout
    limits.answerTimeout = Self.answerTimeout
    let client = try connection.client(for: watch, limits: limits)
    let begun = wallMilliseconds()
    let answer = try await client.send(.GET, "/v1/doctor")
    let ended = wallMilliseconds()
    if answer.status == 404 {
      throw CommandFailure(
        "this sidecar runs an earlier version that `doctor` cannot examine: restart the sidecar with this version")
    }
    let facts = try JSONValue.answer(try SidecarClient.checked(answer).body)
    let checkup: Checkup
    do throws(Checkup.Problem) { checkup = try Checkup(facts) } catch {
      throw CommandFailure("the answer is not what a sidecar says here (\(error)): is --api right?")
    }
    var own = CertificateFiles()
    own.add(connection.cert, "this command's")
    own.add(authorities: connection.cacert, "whom this command trusts")
    var diagnosis = Diagnosis(
      checkup, certificates: await own.read(), clockAheadMilliseconds: ended - checkup.wallMilliseconds,
      uncertaintyMilliseconds: ended - begun)
    if let cache {
      guard checkup.caches.contains(where: { $0.name == cache }) else {
        let names = checkup.caches.map(\.name).joined(separator: ", ")
        throw CommandFailure("no cache is called \"\(cache)\"; configured: \(names)", code: .unknown)
      }
      diagnosis = diagnosis.only(cache)
    }
    return Examination(diagnosis: diagnosis, checkup: checkup, facts: facts)
  }

  // MARK: Printing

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

  private static func jsonText(_ all: [Finding], _ facts: JSONValue) -> String {
    let findings = all.map { finding in
      var members = [
        JSONMember("mark", .text(finding.mark.rawValue)), JSONMember("topic", .text(finding.topic.rawValue)),
        JSONMember("text", .text(finding.text)),
      ]
      if let kind = finding.kind { members.append(JSONMember("kind", .text(kind.rawValue))) }
      if let cache = finding.cache { members.append(JSONMember("cache", .text(cache))) }
      if let remedy = finding.remedy { members.append(JSONMember("remedy", .text(remedy))) }
      return JSONValue.object(members)
    }
    return JSONValue.object([
      JSONMember("well", .bool(!all.contains { $0.mark == .fault })), JSONMember("findings", .array(findings)),
      JSONMember("facts", facts),
    ]).jsonText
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

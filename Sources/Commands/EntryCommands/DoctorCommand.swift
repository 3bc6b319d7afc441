import ArgumentParser
import CommandSupport
import HostSupport
import InsightCore
import LeaseholdNodeAccess
import LeaseholdServiceSupport
import NIOCore
import NIOHTTP1
import NodeChoice
import Primitives
import TextFormats
import Wire

package struct DoctorCommand: AsyncParsableCommand {
  package static let configuration = CommandConfiguration(
    commandName: "doctor",
    abstract: "Check that everything works, and suggest fixes.",
    discussion: """
      Without --api, it checks every node that it finds on this machine. \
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

  private typealias Report = DoctorReport

  private static let connectTimeout = TimeAmount.seconds(2)
  private static let answerTimeout = TimeAmount.seconds(8)

  package init() {}

  package func run() async throws {
    let search = connection.search(for: cache)
    let asksAll = !connection.isGiven && (try? CacheOptions.name(cache)) == nil
    let hasWatches = asksAll && LocalWatch.all.contains { $0.isRunning || $0[.unit] != nil }
    var reports: [Report] = []
    var others = search.choice.others.filter { $0.place != .watch }
    if hasWatches {
      reports = [try await reportOnWatches()]
      others = search.facts.nodes.filter { $0.place != .watch }
    } else {
      reports = [try await reportOnChoice(of: search, addsEndedWatches: asksAll)]
    }
    for node in others {
      if let report = try await report(onOther: node) { reports.append(report) }
    }
    if let place = reports.firstIndex(where: { isService($0.node) }) {
      reports[place].findings += try await ServiceFindings.rivalPorts()
    }
    if json { print(Report.jsonText(reports)) } else { Report.show(reports) }
    if !Report.isWell(reports) { throw ExitCode(CommandFailure.Code.failed.rawValue) }
  }

  private func reportOnChoice(of search: NodeSearch, addsEndedWatches: Bool) async throws -> Report {
    let examination: Examination
    do {
      examination = try await examine(try connection.client(of: search, cache: cache, limits: Self.limits))
    } catch let failure as CommandFailure where failure.code == .unavailable {
      // One node that hangs must not hide the others.
      guard search.choice.others.contains(where: \.isUp) else { throw failure }
      return Self.report(on: search.node, failure)
    }
    var report = self.report(on: search.node, examination)
    if addsEndedWatches { report.findings += Self.endedWatches() }
    return report
  }

  private func report(on node: LocalNode, _ examination: Examination) -> Report {
    let ofMachine = isService(node) ? ServiceFindings.webUserAtSockets(examination.checkup) : []
    return Report(node: node, findings: examination.diagnosis.findings + ofMachine, facts: examination.facts)
  }

  /// Whether the node is the package's service, which the user may also have named by its socket.
  private func isService(_ node: LocalNode) -> Bool {
    guard [.flag, .variable].contains(node.place), let address = connection.given else { return node.place == .service }
    return resolvedPath(String(address.trimmingPrefix("unix:"))) == resolvedPath(LocalSidecar.socket)
  }

  /// Nil if `--cache` names a cache that the node is not known to have.
  private func report(onOther node: LocalNode) async throws -> Report? {
    guard cache == nil || node.isUp else { return nil }
    guard node.state != .stopped else {
      let shouldRun = node.place == .service && LocalNode.enabledUnit != nil
      let finding = Finding(shouldRun ? .fault(.silentStore) : .note, nil, .store, node.condition, remedy: node.remedy)
      return Report(node: node, findings: [finding])
    }
    // Certificates and tokens are for a port.
    let options = node.place == .apiPort ? connection : try APIOptions.parse([])
    do {
      let examination = try await examine(try options.client(at: node.apiAddress, limits: Self.limits))
      return report(on: node, examination)
    } catch let failure as CommandFailure {
      return failure.code == .unknown ? nil : Self.report(on: node, failure)
    }
  }

  /// A node that this user may not ask can be well.
  private static func report(on node: LocalNode, _ failure: CommandFailure) -> Report {
    let finding = Finding(
      failure.code == .unavailable ? .fault(.silentStore) : .note, nil, .store, "not checked: \(failure)",
      remedy: failure.code == .notPermitted ? "run `doctor` as a user who may ask it" : "see its log, and restart it"
    )
    return Report(node: node, findings: [finding])
  }

  private func reportOnWatches() async throws -> Report {
    let watches = LocalWatch.all.filter { $0.isRunning || $0[.unit] != nil }
    let running = watches.filter(\.isRunning)
    let names = running.map(\.cache)
    var all: [Examination] = []
    for watch in running {
      all.append(try await examine(try connection.client(at: watch.address, limits: Self.limits)))
    }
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
    for disk in SplitDisk.all(among: all.flatMap(\.checkup.caches)) {
      let command = (["leasehold", "watch"] + disk.roots + ["--min-free", disk.minimum]).map(\.shellWord)
      findings.append(disk.finding(remedy: "stop these watches, and run one: `\(command.joined(separator: " "))`"))
    }
    var report = Report(node: LocalNode(.watch, .running), findings: findings + Self.endedWatches())
    guard !all.isEmpty else { return report }
    // With several watches, the facts are those of the working directory's, or of the first.
    let place = (try? LocalWatch.find(cache: nil)).flatMap { names.firstIndex(of: $0.cache) } ?? 0
    report.facts = all[place].facts
    if !json { report.overview = try await overview(of: Array(zip(running, all))) }
    return report
  }

  private static func endedWatches() -> [Finding] {
    LocalWatch.all.filter { $0.root != nil && $0[.unit] == nil && !$0.isRunning }.map {
      Finding(.note, $0.cache, .folder, "\($0.root ?? $0.cache) is not being watched", remedy: "run `\($0.command)`")
    }
  }

  private func overview(of watches: [(LocalWatch, Examination)]) async throws -> WatchOverview {
    var overview = WatchOverview()
    for (watch, examination) in watches {
      guard let cache = examination.checkup.caches.first else { continue }
      let answer = try await connection.client(at: watch.address).send(.GET, "/v1/caches/\(watch.cache)/disk")
      let account = try JSONValue.answer(try SidecarClient.checked(answer).body)
      overview.add(cache, root: watch.root ?? watch.cache, account: account)
    }
    return overview
  }

  private static var limits: WebClient.Limits {
    var limits = WebClient.Limits()
    limits.connectTimeout = connectTimeout
    limits.answerTimeout = answerTimeout
    return limits
  }

  private func examine(_ client: SidecarClient) async throws -> Examination {
    let begun = wallMilliseconds()
    let answer = try await client.send(.GET, "/v1/doctor")
    let ended = wallMilliseconds()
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
}

import CommandSupport
import EngineAPI
import Glibc
import Primitives
import SystemCalls
import TextFormats

/// The output of `scan --engine`: the space that a container engine takes.
struct EngineScan {
  private struct Row {
    let kind: String
    let entries: Int
    let bytes: Int64
    /// What no container or build has at this moment, without what it shares.
    let idleBytes: Int64
    /// Why it stays. Nil if `watch` cleans it.
    let reason: String?
  }

  /// The engines' folders, by the word for `--engine`.
  private static let usualFolders = [("docker", "/var/lib/docker"), ("podman", "/var/lib/containers/storage")]

  /// The second is for a machine on which other volumes fit the first.
  private static let patternsOfGitLab = ["runner-*-cache-*", "runner-*-cache-\(String(repeating: "?", count: 32))*"]

  /// What `watch` needs for this engine.
  private(set) var flags: [String]
  private let client: EngineClient
  private let rows: [Row]
  private var notes = [
    "The container engine does not record when an image was last used, so only `watch` can tell which images are unused."
  ]

  /// `text` is the address as the user has typed it.
  init(_ text: String) throws(CommandFailure) {
    let address = try EngineAddress(flag: text)
    let usage: EngineUsage
    do {
      client = try EngineClient(address)
      usage = try client.usage()
    } catch { throw CommandFailure(error, at: address) }
    let logBytes = client.logBytes(ofContainers: usage.containers.map(\.name))
    let logs = usage.containers.compactMap { container in logBytes[container.name].map { container.with(bytes: $0) } }
    let ofContainers = "kept: Leasehold never removes a container"
    let others = usage.volumes.filter { !$0.isOfGitLabRunner }
    let pattern = Self.patternsOfGitLab.first { pattern in others.allSatisfy { fnmatch(pattern, $0.name, 0) != 0 } }
    let ofRunner = pattern == nil ? [] : usage.volumes.filter(\.isOfGitLabRunner)
    flags = ["--engine", text]
    var rows = [
      Self.row("images", usage.images, bytes: usage.imageBytes),
      Self.row("build cache", usage.buildCache),
      Self.row("volumes", ofRunner.isEmpty ? usage.volumes : others, reason: "kept, unless --volumes names them"),
      Self.row("containers", usage.containers, reason: ofContainers),
    ]
    if let pattern, !ofRunner.isEmpty {
      flags += ["--volumes", pattern]
      rows.insert(Self.row("volumes of GitLab Runner", ofRunner), at: 0)
    }
    if !logs.isEmpty { rows.append(Self.row("container logs", logs, reason: ofContainers)) }
    self.rows = rows
    let sharedBytes = usage.buildCache.reduce(0) { $0 + $1.sharedBytes }
    if sharedBytes > 0 {
      notes.append("The build cache has another \(Figures.bytes(sharedBytes)), which it shares with the images.")
    }
    if logs.count < usage.containers.count { notes.append("Only root can measure the logs of the containers.") }
  }

  private static func row(_ kind: String, _ items: [EngineUsage.Item], bytes: Int64? = nil, reason: String? = nil)
    -> Row
  {
    Row(
      kind: kind, entries: items.count, bytes: bytes ?? items.ownBytes,
      idleBytes: items.filter { !$0.isInUse }.ownBytes,
      reason: reason)
  }

  /// `command` is the `watch` for this engine.
  func lines(command: String) -> [String] {
    var table = TextTable([.left("KIND"), .right("COUNT"), .right("SIZE"), .right("NOT IN USE"), .left("TO CLEAN")])
    for row in rows {
      let advice = row.reason ?? command.printable
      table.add([row.kind, String(row.entries), Figures.bytes(row.bytes), Figures.bytes(row.idleBytes), advice])
    }
    return ["\(client.address): \(client.product)".printable] + table.lines() + notes
  }

  func jsonLines(command: String) -> [String] {
    rows.map { row in
      var writer = JSONWriter()
      writer.object { writer in
        writer.member("kind", row.kind)
        writer.member("place", client.address.description)
        writer.member("entries", Int64(row.entries))
        writer.member("bytes", row.bytes)
        writer.member("not_in_use", row.idleBytes)
        writer.member("command", row.reason ?? command)
      }
      return String(decoding: writer.bytes, as: UTF8.self)
    }
  }

  /// A line for each engine whose folder a scan has seen. `tools` are those of its rows.
  static func hints(tools: [String], looksAtUsualPlaces: Bool) -> [String] {
    usualFolders.compactMap { word, folder in
      let isSeen = tools.contains { $0.lowercased() == word } || looksAtUsualPlaces && realPath(folder) != nil
      return isSeen
        ? "`\(Invocation.programName) scan --engine \(word)` asks that engine how much space its images take." : nil
    }
  }
}

extension EngineAddress {
  /// Takes the value of `--engine`.
  package init(flag: String) throws(CommandFailure) {
    do { try self.init(flag) } catch { throw CommandFailure("--engine: \(error)", code: .usage) }
  }
}

extension CommandFailure {
  package init(_ failure: EngineFailure, at address: EngineAddress) {
    self.init("\(address): \(failure); \(failure.remedy)", code: failure.isNotPermitted ? .notPermitted : .unavailable)
  }
}

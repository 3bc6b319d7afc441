import CommandSupport
import EngineAPI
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
    let advice: String
  }

  /// The engines' folders, by the word for `--engine`.
  private static let usualFolders = [("docker", "/var/lib/docker"), ("podman", "/var/lib/containers/storage")]

  private let client: EngineClient
  private let rows: [Row]

  /// `text` is the address as the user has typed it.
  init(_ text: String) throws(CommandFailure) {
    let address = try EngineAddress(flag: text)
    let usage: EngineUsage
    do {
      client = try EngineClient(address)
      usage = try client.usage()
    } catch { throw CommandFailure(error, at: address) }
    let command = "leasehold watch --engine \(text.shellWord)"
    // Without the engine's sum, the shared layers are at least those of the image that shares the most.
    let imageBytes = usage.layerBytes ?? Self.ownBytes(usage.images) + (usage.images.map(\.sharedBytes).max() ?? 0)
    rows = [
      Self.row("images", usage.images, bytes: imageBytes, advice: command),
      Self.row("build cache", usage.buildCache, advice: command),
      Self.row("volumes", usage.volumes, advice: "kept, unless --volumes names them"),
      Self.row("containers", usage.containers, advice: "kept: Leasehold never removes a container"),
    ]
  }

  private static func ownBytes(_ items: [EngineUsage.Item]) -> Int64 {
    items.reduce(0) { $0 + max(0, $1.bytes - $1.sharedBytes) }
  }

  private static func row(_ kind: String, _ items: [EngineUsage.Item], bytes: Int64? = nil, advice: String) -> Row {
    Row(
      kind: kind, entries: items.count, bytes: bytes ?? ownBytes(items),
      idleBytes: ownBytes(items.filter { !$0.isInUse }),
      advice: advice)
  }

  var lines: [String] {
    var table = TextTable([.left("KIND"), .right("COUNT"), .right("SIZE"), .right("NOT IN USE"), .left("TO CLEAN")])
    for row in rows {
      table.add([
        row.kind, String(row.entries), Figures.bytes(row.bytes), Figures.bytes(row.idleBytes), row.advice.printable,
      ])
    }
    let note =
      "The engine does not record when an image was last used, so only `watch` can tell which images are unused."
    return ["\(client.address): \(client.product)".printable] + table.lines() + [note]
  }

  var jsonLines: [String] {
    rows.map { row in
      var writer = JSONWriter()
      writer.object { writer in
        writer.member("kind", row.kind)
        writer.member("place", client.address.description)
        writer.member("entries", Int64(row.entries))
        writer.member("bytes", row.bytes)
        writer.member("not_in_use", row.idleBytes)
        writer.member("command", row.advice)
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

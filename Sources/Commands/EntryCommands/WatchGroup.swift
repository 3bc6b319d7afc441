import CommandSupport
import LeaseholdNodeAccess
import NIOHTTP1
import TextFormats

/// Answers the page's questions for several watched folders, as one sidecar with several caches would.
struct WatchGroup: Sendable {
  private let members: [(watch: LocalWatch, client: SidecarClient)]

  init(_ watches: [LocalWatch], _ options: APIOptions) throws {
    members = try watches.map { ($0, try options.client(at: $0.address)) }
  }

  /// The address of the watch that this path and query are about; nil if they are about all.
  func address(for target: String) -> String? { member(for: target)?.watch.address }

  func get(_ target: String) async throws -> SidecarClient.Answer {
    switch target {
    case "/v1/caches": try await merged(target, list: "caches")
    case "/v1/findings": try await merged(target, list: "findings")
    default: try await (member(for: target) ?? members[0]).client.send(.GET, target)
    }
  }

  /// The name of a cache needs no percent-encoding.
  private func member(for target: String) -> (watch: LocalWatch, client: SidecarClient)? {
    let parts = target.split { "/?&".contains($0) }
    return members.first { member in
      let name = member.watch.cache[...]
      return parts.starts(with: ["v1", "caches", name]) || parts.contains("cache=\(name)")
    }
  }

  /// A watch that has stopped is left out, and becomes a finding.
  private func merged(_ path: String, list: String) async throws -> SidecarClient.Answer {
    var items: [JSONValue] = []
    var absent: [LocalWatch] = []
    for (watch, client) in members {
      guard watch.isRunning else {
        absent.append(watch)
        continue
      }
      guard case .array(let own)? = try JSONValue.answer(try await client.succeed(.GET, path).body)[list] else {
        continue
      }
      items += own.map { Self.naming(watch.cache, in: $0) }
    }
    guard absent.count < members.count else { throw CommandFailure(LocalWatch.absence(ofCache: nil)) }
    if list == "findings" { items += absent.map(Self.finding) }
    return SidecarClient.Answer(status: 200, body: JSONValue.object([JSONMember(list, .array(items))]).jsonText)
  }

  static func naming(_ cache: String, in item: JSONValue) -> JSONValue {
    guard item["cache"] == nil, case .object(let members) = item else { return item }
    return .object(members + [JSONMember("cache", .text(cache))])
  }

  private static func finding(about watch: LocalWatch) -> JSONValue {
    let members = [("mark", "fault"), ("topic", "folder"), ("cache", watch.cache), ("text", watch.absence)]
    return .object(members.map { JSONMember($0, .text($1)) })
  }
}

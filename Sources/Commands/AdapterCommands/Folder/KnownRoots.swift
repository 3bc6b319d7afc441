import CommandSupport
import FolderCommands
import FolderCore
import LeaseholdNodeAccess
import LeaseholdServiceSupport
import LeaseholdSettings
import NodeChoice
import SidecarCore
import SystemCalls
import TextFormats
import Wire

/// The folders that Leasehold keeps clean on this machine: those of the user's watches, and those of the service.
enum KnownRoots {
  struct Root: Hashable {
    let cache: String
    let path: String
  }

  private static let patienceSeconds: Int64 = 3

  static func find(_ connection: APIOptions) async throws -> Set<Root> {
    if connection.isGiven { return Set(try await asked(of: connection.connect())) }
    let watched = LocalWatch.all.compactMap { watch in watch.root.map { Root(cache: watch.cache, path: $0) } }
    var limits = WebClient.Limits()
    limits.answerTimeout = .seconds(patienceSeconds)
    var facts = NodeSearch(connection.question(.cache)).facts
    facts.watch = nil
    let node = Choice(connection.question(.cache), facts).node
    // Most machines have no service, and one that is stopped still has its config file.
    let running = (try? await asked(of: connection.client(at: node.apiAddress, limits: limits))) ?? []
    let ofNode = configured(NodeSettings.self, in: "/etc/leasehold/leasehold.yaml")
    let ofSidecar = configured(SidecarSettings.self, in: "/etc/leasehold/sidecar.yaml")
    return Set(watched + running + ofNode + ofSidecar)
  }

  private static func asked(of client: SidecarClient) async throws -> [Root] {
    let answer = try JSONValue.answer(try await client.succeed(.GET, "/v1/caches").body)
    guard case .array(let caches)? = answer["caches"] else {
      throw CommandFailure("the answer is not a list of caches: check --api")
    }
    var roots: [Root] = []
    for name in caches.compactMap({ $0["cache"]?.plainText }) {
      let cache = try JSONValue.answer(try await client.succeed(.GET, "/v1/caches/\(name)").body)
      if case .text(let root)? = cache["folder"]?["root"] { roots.append(Root(cache: name, path: resolvedPath(root))) }
    }
    return roots
  }

  /// Empty if the file is missing or wrong. `check-config` says why.
  private static func configured<Settings: ServiceSettings>(_ kind: Settings.Type, in file: String) -> [Root] {
    let raw = try? Configuration<Settings>.read(["--config-file=\(file)"])
    return (raw?.values["cache"] ?? []).compactMap { flag in
      guard let setup = try? CacheSetup(flag: flag), let root = setup.store?.root else { return nil }
      return Root(cache: setup.policy.name, path: resolvedPath(root))
    }
  }
}

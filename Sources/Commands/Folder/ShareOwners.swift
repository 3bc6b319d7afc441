import CacheSidecar
import FolderCore
import Janitors
import NIOHTTP1
import Primitives
import SidecarCore
import TextFormats

/// The sidecars that a command was given for one cache, with the share of the keys that each has.
struct ShareOwners {
  struct Owner {
    var client: SidecarClient
    var policy: CachePolicy
  }

  let owners: [Owner]

  /// Asks each sidecar for the cache's policy. Throws if it does not know the cache.
  init(_ clients: [SidecarClient], of options: CacheOptions) async throws {
    var owners: [Owner] = []
    for client in clients {
      let cache = try JSONValue.answer(try await client.succeed(.GET, try options.path("")).body)
      guard let policy = cache["policy"] else {
        throw CommandFailure("the answer is not that of a sidecar: is --api right?")
      }
      owners.append(Owner(client: client, policy: try Self.policy(policy, of: try options.name())))
    }
    self.owners = owners
  }

  /// A later version may have settings that this one does not know.
  private static func policy(_ value: JSONValue, of cache: String) throws -> CachePolicy {
    guard case .object(let members) = value else { throw CommandFailure("the cache has no policy: is --api right?") }
    let known = JSONValue.object(members.filter { CachePolicy.knownSettings.contains($0.name) })
    do throws(CachePolicyError) {
      let settings = try CachePolicy.settings(of: known, cache: cache)
      return try CachePolicy(name: cache, settings: settings.map { (key: $0.key, value: $0.value) })
    } catch {
      throw CommandFailure("the cache's policy cannot be read: \(error)")
    }
  }

  /// The sidecar that has this key; nil if none of them does.
  func place(of key: Bytes) -> Int? { owners.firstIndex { $0.policy.owns(key) } }

  /// The number of files in a batch that have been unused for their TTL.
  func oldCount(in batch: ImportBatch) -> Int {
    guard let policy = owners.first?.policy else { return 0 }
    return zip(batch.lines, batch.idleMilliseconds).count {
      let hasExpired = Retention.hasExpired(idleMilliseconds: $1, ttlMilliseconds: policy.ttlMilliseconds(for: $0.key))
      return hasExpired && !policy.refs.mayBeNeeded($0.key)
    }
  }

  /// The lines of a batch for each sidecar. Lines that belong to none go to the first one: it passes them on, or says
  /// which one is missing.
  func divide(_ batch: ImportBatch) -> [(client: SidecarClient, body: [UInt8])] {
    if owners.count == 1 { return [(owners[0].client, batch.body)] }
    var bodies = [[UInt8]](repeating: [], count: owners.count)
    var start = 0
    for (key, end) in batch.lines {
      bodies[place(of: key) ?? 0] += batch.body[start..<end]
      start = end
    }
    return zip(owners, bodies).filter { !$0.1.isEmpty }.map { ($0.client, $1) }
  }
}

import CacheSidecar
import CommandSupport
import LeaseholdNodeAccess
import NIOHTTP1
import Primitives
import SidecarCore
import TextFormats

/// The sidecars that a command was given for one cache, with the share of the keys that each has.
package struct ShareOwners {
  package struct Owner {
    package var client: SidecarClient
    package var policy: CachePolicy
  }

  package let owners: [Owner]

  /// Asks each sidecar for the cache's policy. Throws if it does not know the cache.
  package init(_ clients: [SidecarClient], of options: CacheOptions) async throws {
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
  package func place(of key: Bytes) -> Int? { owners.firstIndex { $0.policy.owns(key) } }
}

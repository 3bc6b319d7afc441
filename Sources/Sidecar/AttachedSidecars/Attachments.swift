import CacheSidecar
import InsightCore
import Primitives
import Synchronization

/// The sidecars that are attached to this member.
package final class Attachments: Sendable {
  private let all = Mutex<[ObjectIdentifier: Attachment]>([:])

  package init() {}

  package var count: Int { all.withLock { $0.count } }

  func add(_ attachment: Attachment) { all.withLock { $0[ObjectIdentifier(attachment)] = attachment } }

  func remove(_ attachment: Attachment) { all.withLock { $0[ObjectIdentifier(attachment)] = nil } }

  /// Passes on from now on which hits of this cache are no longer covered.
  func follow(_ cache: SidecarCache) {
    cache.onRevocation { [weak self, name = cache.name] key in
      for attachment in self?.all.withLock({ Array($0.values) }) ?? [] { attachment.revoke(key, of: name) }
    }
  }

  private var sorted: [Attachment] { all.withLock { Array($0.values) }.sorted { $0.hello.name < $1.hello.name } }

  /// Their hooks for one cache, each with the name of its sidecar.
  package func hooks(of cache: String) -> [Checkup.Hook] { sorted.flatMap { $0.hooks(of: cache) } }

  package var facts: [Checkup.Attached] { sorted.map(\.facts) }

  package var certificates: [Checkup.Certificate] { sorted.flatMap(\.certificates) }

  /// The certificate of each machine that ends first, by a name that lasts.
  package var firstCertificates: [String: Checkup.Certificate] {
    var first: [String: Checkup.Certificate] = [:]
    for attachment in sorted {
      let all = attachment.certificates
      let loaded = Set(all.filter { $0.problem == nil }.map(\.file))
      for certificate in all where certificate.problem == nil || !loaded.contains(certificate.file) {
        let known = first[attachment.lastingName]?.endsMilliseconds ?? .max
        if certificate.endsMilliseconds < known { first[attachment.lastingName] = certificate }
      }
    }
    return first
  }
}

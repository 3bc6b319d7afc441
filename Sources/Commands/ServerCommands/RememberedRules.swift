import AttachmentCore
import HostSupport
import Primitives
import SidecarCore

/// The policy and the pins that an attached sidecar has last heard for each of its roots. With them it keeps its disks
/// from filling when it starts without the cluster.
///
/// The file: `LHRR` · version u8 · the member's message · CRC-32C.
struct RememberedRules {
  struct Failure: Error, CustomStringConvertible {
    let description: String
  }

  private static let magic = Array("LHRR".utf8)
  private static let version: UInt8 = 1
  private static let checksumBytes = 4
  private static let maxBytes = 256 << 20

  let dataDirectory: String

  private func path(of cache: String) -> String { "\(dataDirectory)/rules-\(cache)" }

  /// Nil if none were stored.
  func load(_ cache: String) throws(Failure) -> (policy: CachePolicy, pins: [Pin])? {
    let path = path(of: cache)
    let bytes: [UInt8]
    do { bytes = try WholeFile.read(path, maxBytes: Self.maxBytes).get() } catch {
      guard error.isAbsent else { throw Failure(description: "\(path): \(error)") }
      return nil
    }
    let content = Array(bytes.dropLast(Self.checksumBytes))
    var end = ByteReader(bytes.suffix(Self.checksumBytes))
    guard content.starts(with: Self.magic + [Self.version]),
      (try? end.readFixed(UInt32.self)) == CRC32C.checksum(content),
      case .rules(let policy, let pins)? = try? Downlink(decoding: Array(content.dropFirst(Self.magic.count + 1)))
    else { throw Failure(description: "\(path) is damaged, or was written by a later release") }
    return (policy, pins)
  }

  func store(_ rules: CacheRules) throws(Failure) {
    var writer = ByteWriter()
    writer.bytes = Self.magic + [Self.version] + Downlink.rules(rules.policy, pins: rules.pins.all).encoded()
    writer.writeFixed(CRC32C.checksum(writer.bytes))
    let path = path(of: rules.policy.name)
    guard (try? WholeFile.read(path, maxBytes: Self.maxBytes).get()) != writer.bytes else { return }
    guard let reason = WholeFile.replace(path, with: writer.bytes) else { return }
    // Older rules may lack a pin.
    throw Failure(description: WholeFile.remove(path).map { "\(reason); \(path) is outdated: \($0)" } ?? reason)
  }
}

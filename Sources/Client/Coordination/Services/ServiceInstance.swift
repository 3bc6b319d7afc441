import EtcdClient
import FoundationEssentials

/// One registered instance of a service: a key `PREFIX/ID` under the instance's lease, with JSON as its value:
/// `{"address":"10.0.0.7:8080","metadata":{"weight":"2"}}`. Any other value is used as the address itself, except for
/// etcd's own naming records (`{"Addr":…}`), which are supported.
public struct ServiceInstance: Hashable, Sendable, Identifiable {
  /// The part of the key after the prefix; by default the address.
  public var id: String
  public var address: String
  public var metadata: [String: String]
  /// The lease of the registration. It changes after a restart, and after a lost registration. Nil for a key without a
  /// lease.
  public var incarnation: EtcdClient.LeaseID?
  /// The store revision at which the key was last written.
  public var revision: Int64

  public init(id: String? = nil, address: String, metadata: [String: String] = [:]) {
    self.id = id ?? address
    self.address = address
    self.metadata = metadata
    incarnation = nil
    revision = 0
  }

  /// The instance's relative share of requests, from the metadata's `weight`: 1 to 1000; 1 if absent.
  public var weight: Int { metadata["weight"].flatMap { Int($0) }.map { min(max($0, 1), 1_000) } ?? 1 }

  private struct Record: Codable {
    var address: String
    var metadata: [String: String]?
  }

  /// The format of etcd's naming package.
  private struct NamingRecord: Decodable {
    enum CodingKeys: String, CodingKey {
      case address = "Addr"
    }

    var address: String
  }

  package init(_ keyValue: EtcdClient.KeyValue, prefixBytes: Int) {
    id = String(decoding: keyValue.key.dropFirst(prefixBytes), as: UTF8.self)
    incarnation = keyValue.lease
    revision = keyValue.modRevision
    metadata = [:]
    address = keyValue.valueText
    guard keyValue.value.first == UInt8(ascii: "{") else { return }
    let data = Data(keyValue.value)
    if let record = try? JSONDecoder().decode(Record.self, from: data) {
      address = record.address
      metadata = record.metadata ?? [:]
    } else if let record = try? JSONDecoder().decode(NamingRecord.self, from: data) {
      address = record.address
    }
  }

  /// The key's value.
  package var recordBytes: [UInt8] {
    let encoder = JSONEncoder()
    encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
    do {
      return Array(try encoder.encode(Record(address: address, metadata: metadata.isEmpty ? nil : metadata)))
    } catch {
      preconditionFailure("texts cannot be encoded: \(error)")
    }
  }
}

/// The keys under which the instances of a service are registered.
public enum ServiceKeys {
  public static let standardPrefix = "/services/"

  /// `/services/NAME/`
  public static func prefix(of service: String) -> String { "\(standardPrefix)\(service)/" }
}

import CacheSidecar
import Keyspace
import NIOCore
import Primitives
import SidecarCore
import TextFormats
import Wire

/// Serves the registry of services for programs without a client of etcd. Its keys are those of `leasehold service`.
struct ServicesAPI: Sendable {
  static let all = "/v1/services"
  private static let usualTTL = "15s"
  private static let ttlMillisecondsRange: ClosedRange<Int64> = 2_000...86_400_000
  private static let maxBodyBytes = 16_384

  let store: any SidecarStore

  func addRoutes(to router: inout HTTPRouter) {
    router.on("GET", Self.all) { _, responder in responder.answerFromStore(list) }
    for method in ["PUT", "DELETE"] { router.onPrefix(method, Self.all + "/") { instance($0, $1) } }
  }

  private func instance(_ request: HTTPRequest, _ responder: any HTTPResponder) {
    guard let names = request.pathSegments?.dropFirst(2), names.count == 2,
      names.allSatisfy({ EngineNotice.isValidID($0) && !$0.contains("/") })
    else {
      let detail = "write \(Self.all)/SERVICE/ID, each with 1 to \(EngineNotice.maxIDBytes) bytes and without a /"
      return responder.respond(.problem(400, detail, field: "id"))
    }
    let key = StoreLayout.allServices + Bytes(names.joined(separator: "/"))
    guard request.method == "PUT" else {
      return responder.answerFromStore { () async throws(SidecarStoreError) in
        _ = try await store.commit([Transition(operations: [.delete(DeleteRequest(.single(key)))])])
        return .noContent
      }
    }
    guard let (value, ttl) = Self.registration(in: request.body) else {
      let detail = #"send {"address":"host:port"}, with "metadata" of texts and a "ttl" from 2s to 1d if you like"#
      return responder.respond(.problem(400, detail, field: "body"))
    }
    responder.answerFromStore { () async throws(SidecarStoreError) in
      try await register(key, value, ttlMilliseconds: ttl)
    }
  }

  private static func registration(in body: ByteBuffer) -> (value: Bytes, ttlMilliseconds: Int64)? {
    guard let fields = try? JSONValue(parsing: body.readableBytesView, maxBytes: maxBodyBytes).withoutNulls,
      case .object(let members) = fields, Set(members.map(\.name)).isSubset(of: ["address", "metadata", "ttl"]),
      case .text(let address)? = fields["address"], case .object(let metadata) = fields["metadata"] ?? .object([]),
      case .text(let text) = fields["ttl"] ?? .text(usualTTL), let ttl = DurationText.milliseconds(text),
      ttlMillisecondsRange.contains(ttl)
    else { return nil }
    var record = NodeRecord(address: address, metadata: [:])
    for member in metadata where member.value != .null {
      guard case .text(let value) = member.value else { return nil }
      record.metadata[member.name] = value
    }
    return (record.bytes, ttl)
  }

  /// An instance keeps its lease, because subscribers would take a new one for a restart.
  private func register(_ key: Bytes, _ value: Bytes, ttlMilliseconds: Int64) async throws(SidecarStoreError)
    -> HTTPResponse
  {
    let known = try await store.get([key])[0]
    var renewed: LeaseID?
    if let lease = known?.lease, lease != 0, try await store.keepSession(lease) { renewed = lease }
    if renewed != nil, known?.value == value { return .noContent }
    let lease = if let renewed { renewed } else { try await store.openSession(ttlMilliseconds: ttlMilliseconds) }
    var put = Transition(operations: [.put(PutRequest(key, value, lease: lease))])
    put.needsRoom = true
    guard try await store.commit([put])[0].revision != nil else { throw .unavailable("the lease has ended meanwhile") }
    return renewed == nil ? .json("{\"outcome\":\"registered\"}\n".utf8, status: 201) : .noContent
  }

  private func list() async throws(SidecarStoreError) -> HTTPResponse {
    let records = try await store.all(.prefix(StoreLayout.allServices)).records
    var writer = JSONWriter(reserving: 512)
    writer.object { writer in
      writer.array("instances") { writer in
        for stored in records {
          let path = Bytes(stored.key.array.dropFirst(StoreLayout.allServices.count)).text ?? ""
          let names = path.split(separator: "/", maxSplits: 1).map(String.init)
          guard names.count == 2 else { continue }
          let record = NodeRecord(stored.value)
          writer.object { writer in
            writer.member("service", names[0])
            writer.member("id", names[1])
            writer.member("address", record.address)
            writer.member("metadata", texts: record.metadata)
          }
        }
      }
    }
    writer.endLine()
    return .json(writer.bytes)
  }
}

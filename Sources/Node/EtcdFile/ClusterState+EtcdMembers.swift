import Primitives
import StateMachine
import TextFormats

extension ClusterState {
  typealias Pair = (key: [UInt8], value: [UInt8])

  /// The content of the members' bucket, sorted by key. An additional field, `savedBy`, marks records that Leasehold
  /// wrote.
  var memberPairs: [Pair] {
    members.map { member in
      var json = "{\"id\":\(member.id),\"peerURLs\":\(Self.list(member.peerURLs))"
      if member.isLearner { json += ",\"isLearner\":true" }
      if !member.name.isEmpty { json += ",\"name\":\(Self.quoted(member.name))" }
      if !member.clientURLs.isEmpty { json += ",\"clientURLs\":\(Self.list(member.clientURLs))" }
      json += ",\"savedBy\":\"leasehold\"}"
      return (Self.key(of: member.id), Array(json.utf8))
    }.sorted { $0.key.lexicographicallyPrecedes($1.key) }
  }

  var removedMemberPairs: [Pair] {
    removedMembers.map { (Self.key(of: $0), Array("removed".utf8)) }
      .sorted { $0.key.lexicographicallyPrecedes($1.key) }
  }

  /// The members in the JSON format of etcd's Raft configuration.
  var configurationJSON: [UInt8] {
    func ids(_ name: String, areLearners: Bool) -> String {
      let ids = members.filter { $0.isLearner == areLearners }.map { "\($0.id)" }
      return ids.isEmpty ? "" : "\"\(name)\":[\(ids.joined(separator: ","))],"
    }
    return Array("{\(ids("voters", areLearners: false))\(ids("learners", areLearners: true))\"auto_leave\":false}".utf8)
  }

  private static func key(of id: UInt64) -> [UInt8] { Array(String(id, radix: 16).utf8) }

  private static func list(_ texts: [String]) -> String { "[\(texts.map(quoted).joined(separator: ","))]" }

  private static func quoted(_ text: String) -> String { JSONValue.text(text).jsonText }
}

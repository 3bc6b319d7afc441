import CacheSidecar
import Primitives
import Testing

@Suite("Nodes: the record") struct NodeRecordTests {
  @Test("A node's record decodes to its value; a damaged one still counts as a node")
  func records() {
    let record = NodeRecord(address: "10.0.0.1:80", metadata: ["beat_ms": "2000", "version": "1"])
    #expect(NodeRecord(record.bytes) == record && record.intervalMilliseconds == 2_000)
    #expect(NodeRecord("10.0.0.2:80").address == "10.0.0.2:80")
    #expect(NodeRecord(address: "", metadata: ["beat_ms": "-1"]).intervalMilliseconds == 30_000)
    var random = SeededGenerator(seed: 3)
    for _ in 0..<3_000 {
      var bytes = record.bytes.array
      for _ in 0..<Int.random(in: 1...4, using: &random) {
        bytes[Int.random(in: 0..<bytes.count, using: &random)] = UInt8.random(in: 0...255, using: &random)
      }
      #expect(NodeRecord(Bytes(bytes)).intervalMilliseconds > 0)
    }
  }
}

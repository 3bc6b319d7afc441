import Coordination
import EtcdClient
import Primitives
import Testing

@Suite("Coordination: records and tokens") struct RecordTests {
  private func instance(_ value: [UInt8]) -> ServiceInstance {
    ServiceInstance(.init(key: Array("/services/s/a/b".utf8), value: value, modRevision: 7, lease: 9), prefixBytes: 12)
  }

  @Test("A record decodes to its value, and any other text is an address")
  func records() {
    var written = ServiceInstance(id: "a/b", address: "10.0.0.1:80", metadata: ["weight": "5000", "q": "\"\\\n\u{1}"])
    let read = instance(written.recordBytes)
    written.incarnation = 9
    written.revision = 7
    #expect(read == written && read.weight == 1_000)
    #expect(instance(Array("10.0.0.2:80".utf8)).address == "10.0.0.2:80")
    #expect(instance(Array(#"{"Op":0,"Addr":"x:1","Metadata":{"a":1}}"#.utf8)).address == "x:1")
    for text in ["{", "{}", #"{"address":5}"#, "", "[]"] { #expect(instance(Array(text.utf8)).address == text) }
    for (weight, expected) in [("0", 1), ("-3", 1), ("x", 1), ("7", 7)] {
      #expect(ServiceInstance(address: "a", metadata: ["weight": weight]).weight == expected)
    }
  }

  @Test("Damaged records do not crash the decoder")
  func damaged() {
    var random = SeededGenerator(seed: 11)
    let original = ServiceInstance(address: "10.0.0.1:80", metadata: ["weight": "2", "zone": "é"]).recordBytes
    for _ in 0..<3_000 {
      var bytes = original
      for _ in 0..<Int.random(in: 1...4, using: &random) {
        let place = Int.random(in: 0..<bytes.count, using: &random)
        if Bool.random(using: &random) {
          bytes[place] = UInt8.random(in: 0...255, using: &random)
        } else if bytes.count > 1 {
          bytes.remove(at: place)
        }
      }
      let read = instance(bytes)
      #expect(read.id == "a/b" && (1...1_000).contains(read.weight))
    }
  }

  @Test("A gate refuses tokens below the highest one that it has seen")
  func gate() {
    let gate = FencingGate()
    #expect([5, 5, 4, 9, 5, 9].map { gate.admits($0) } == [true, true, false, true, false, true])
    #expect(gate.highest == 9)
  }
}

import NIOCore
import Testing
import Wire

/// Seeded noise from a server: nothing crashes, and each call ends exactly once.
@Suite struct GRPCClientFuzzTests {
  private static let session: [UInt8] =
    RawFrames.settings + RawFrames.settingsAcknowledged
    + RawFrames.headers(1, RawFrames.grpcHeaders) + RawFrames.data(1, grpcFramed([1, 2, 3]))
    + RawFrames.headers(
      3, RawFrames.grpcHeaders + [("grpc-status", "14"), ("grpc-message", "no%20leader")], ends: true)
    + RawFrames.headers(1, [("grpc-status", "0")], ends: true)
    + RawFrames.headers(5, RawFrames.grpcHeaders) + RawFrames.data(5, grpcFramed(Array(repeating: 7, count: 300)))
    + RawFrames.reset(7, 2) + RawFrames.goAway(last: 5)

  @Test("Damaged answers do not crash the gRPC client", arguments: 0..<20 as Range<UInt64>)
  func damaged(_ seed: UInt64) throws {
    var random = WireFuzzTests.Seeded(state: seed)
    for _ in 0..<50 {
      var bytes = Self.session
      for _ in 0..<Int.random(in: 1...6, using: &random) {
        switch Int.random(in: 0..<4, using: &random) {
        case 0: bytes[Int.random(in: bytes.indices, using: &random)] = .random(in: 0...255, using: &random)
        case 1: bytes.remove(at: Int.random(in: bytes.indices, using: &random))
        case 2: bytes.insert(.random(in: 0...255, using: &random), at: Int.random(in: bytes.indices, using: &random))
        default: bytes.removeLast(Int.random(in: 0..<bytes.count / 2, using: &random))
        }
      }
      let client = try LoneClient()
      let calls = (0..<4).map { _ in client.call("/a.B/C", [[1]]).1 }
      _ = try client.written()
      try client.read(bytes, piece: Int.random(in: 1...40, using: &random))
      _ = try client.written()
      client.connection.close("the test is over")
      #expect(calls.map(\.endCount) == [1, 1, 1, 1])
      #expect(client.changes.filter { if case .closed = $0 { true } else { false } }.count == 1)
    }
  }
}

import CacheSidecar
import NIOCore
import NIOPosix
import Testing

struct StreamOutletTests {
  /// Closing it drops what is pending, as a channel does.
  private final class Transport: EventTransport {
    var pendingBytes = 0
    func write(_ bytes: ByteBuffer) { pendingBytes += bytes.readableBytes }
    func close() { pendingBytes = 0 }
  }

  @Test("A closed connection asks for no more events, although nothing is pending on it")
  func closed() async throws {
    let loop = MultiThreadedEventLoopGroup.singleton.next()
    let congestion = try await loop.submit {
      let transport = Transport()
      let outlet = StreamOutlet(
        transport, on: loop, timing: StreamOutlet.Timing(stallMilliseconds: 60_000, heartbeatMilliseconds: 60_000),
        onWritable: {}, onHeartbeat: {})
      let before = outlet.isCongested
      transport.close()
      outlet.transportClosed()
      outlet.send([UInt8](repeating: 0, count: 100))
      outlet.measure()
      return [before, outlet.isCongested]
    }.get()
    #expect(congestion == [false, true])
  }
}

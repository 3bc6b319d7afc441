import Dispatch
import FolderIO
import SystemCalls
import Testing

@Suite struct DiskSyncsTests {
  @Test("A sync that hangs holds up neither its callers nor another disk, and no second one starts")
  func hanging() {
    let syncs = DiskSyncs(waitMilliseconds: 20)
    let started = DispatchSemaphore(value: 0)
    let released = DispatchSemaphore(value: 0)
    defer { released.signal() }
    for _ in 1...10 {
      syncs.run(on: "hung") {
        started.signal()
        released.wait()
      }
    }
    syncs.run(on: "other") { started.signal() }
    started.wait()
    started.wait()
    #expect(started.wait(timeout: .now()) == .timedOut)
  }

  @Test("A caller who comes during a sync gets another one")
  func arrivingLate() {
    let syncs = DiskSyncs(waitMilliseconds: 3_600_000)
    let firstStarted = DispatchSemaphore(value: 0)
    let secondEnded = DispatchSemaphore(value: 0)
    DispatchQueue(label: "first caller").async {
      syncs.run(on: "disk") {
        firstStarted.signal()
        // This wait uses the signal up if both syncs run at once.
        _ = secondEnded.wait(timeout: .now() + .milliseconds(100))
      }
    }
    firstStarted.wait()
    syncs.run(on: "disk") { secondEnded.signal() }
    #expect(secondEnded.wait(timeout: .now()) == .success)
  }

  @Test("The caller waits for a sync that ends in time, and the next call starts another")
  func ending() {
    let syncs = DiskSyncs(waitMilliseconds: 3_600_000)
    let ended = DispatchSemaphore(value: 0)
    for _ in 1...3 {
      syncs.run(on: "disk") { ended.signal() }
      #expect(ended.wait(timeout: .now()) == .success)
    }
  }
}

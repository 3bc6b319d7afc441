import LeaseholdSettings
import Primitives
import Testing

/// What systemd is told of a service, and when.
@Suite struct SystemdReportTests {
  private func at(_ seconds: Double) -> MonotonicTime { MonotonicTime(nanoseconds: Int64(seconds * 1e9)) }

  private func told(_ outputs: [SystemdReport.Output]) -> [String] {
    outputs.compactMap { if case .tell(let message) = $0 { message.text } else { nil } }
  }

  @Test("A service is ready when it serves")
  func ready() {
    var report = SystemdReport(at: at(0))
    #expect(
      told(report.look(at: .starting("reading"), now: at(0))) == ["STATUS=reading\nEXTEND_TIMEOUT_USEC=60000000"])
    #expect(!report.isReady)
    #expect(told(report.look(at: .serving("leads"), now: at(1))) == ["READY=1\nSTATUS=leads"])
    #expect(report.isReady)
    #expect(report.look(at: .serving("leads"), now: at(2)).isEmpty, "nothing new")
    #expect(told(report.look(at: .serving("follows b"), now: at(3))) == ["STATUS=follows b"])
  }

  @Test("Only progress extends the time of a start")
  func progress() {
    var report = SystemdReport(at: at(0))
    var extensions: [Int] = []
    for second in 0..<100 {
      // Stands still from the 20th second on.
      let outputs = report.look(at: .starting("\(min(second, 20)) of 30"), now: at(Double(second)))
      if told(outputs).contains(where: { $0.contains("EXTEND_TIMEOUT_USEC") }) { extensions.append(second) }
    }
    #expect(extensions == Array(0...20))
  }

  @Test("A long start is logged after two seconds, then every ten")
  func longStart() {
    var report = SystemdReport(at: at(0))
    var logged: [Int64] = []
    for step in 0..<60 {
      for case .log(let text, let milliseconds) in report.look(at: .starting("step \(step)"), now: at(Double(step) / 2))
      {
        #expect(text == "step \(step)")
        logged.append(milliseconds)
      }
    }
    #expect(logged == [2_000, 12_000, 22_000])
  }

  @Test("A service that only waits for others counts as ready after 30 seconds")
  func waiting() {
    var report = SystemdReport(at: at(0))
    _ = report.look(at: .waiting("no leader"), now: at(0))
    #expect(!report.isReady)
    // Work in between begins the wait anew.
    _ = report.look(at: .starting("reading"), now: at(20))
    _ = report.look(at: .waiting("no leader"), now: at(21))
    #expect(
      report.look(at: .waiting("no leader"), now: at(50)).allSatisfy { if case .log = $0 { true } else { false } })
    #expect(told(report.look(at: .waiting("no leader"), now: at(51))) == ["READY=1\nSTATUS=no leader"])
    #expect(told(report.look(at: .serving("leads"), now: at(52))) == ["STATUS=leads"])
  }

  @Test("The end of a reload is reported, with the reason if it was refused")
  func reload() {
    var report = SystemdReport(at: at(0))
    #expect(report.reloading(at: at(0)) == nil, "systemd waits for the start")
    _ = report.look(at: .serving("leads"), now: at(1))
    #expect(
      report.reloading(at: at(2))?.text == "RELOADING=1\nMONOTONIC_USEC=2000000\nSTATUS=reading the configuration")
    report.reloaded(fault: "f:3: wrong")
    #expect(
      told(report.look(at: .serving("leads"), now: at(3)))
        == ["READY=1\nSTATUS=leads; the last reload was refused: f:3: wrong"])
    _ = report.reloading(at: at(4))
    report.reloaded(fault: nil)
    // Also while there is no leader.
    #expect(told(report.look(at: .waiting("no leader"), now: at(5))) == ["READY=1\nSTATUS=no leader"])
  }

  @Test("A status is one line")
  func oneLine() {
    #expect(SystemdMessage.status("a\nREADY=1\r\nb").text == "STATUS=a READY=1 b")
  }
}

@Suite struct SystemdEnvironmentTests {
  private func environment(_ variables: [String: String]) -> SystemdEnvironment {
    SystemdEnvironment(variables, processID: 7)
  }

  @Test("The socket has a path or an abstract name")
  func socketNames() {
    #expect(environment(["NOTIFY_SOCKET": "/run/n"]).socketName == Array("/run/n".utf8))
    #expect(environment(["NOTIFY_SOCKET": "@n"]).socketName == [0, UInt8(ascii: "n")])
    for name in ["", "/", "@", "n", "vsock:2:1", "/" + String(repeating: "x", count: 107)] {
      #expect(environment(["NOTIFY_SOCKET": name]).socketName == nil, "\(name)")
    }
  }

  @Test("The watchdog concerns the process with its ID")
  func watchdogProcess() {
    let listens = ["NOTIFY_SOCKET": "/n", "WATCHDOG_USEC": "30000000"]
    #expect(environment(listens).watchdogMilliseconds == 30_000)
    #expect(environment(listens.merging(["WATCHDOG_PID": "7"]) { $1 }).watchdogMilliseconds == 30_000)
    #expect(environment(listens.merging(["WATCHDOG_PID": "8"]) { $1 }).watchdogMilliseconds == nil)
    #expect(environment(["NOTIFY_SOCKET": "/n", "WATCHDOG_USEC": "soon"]).watchdogMilliseconds == nil)
    #expect(environment(["WATCHDOG_USEC": "30000000"]).watchdogMilliseconds == nil, "nobody listens")
  }
}

@Suite struct WatchdogTests {
  private func at(_ milliseconds: Int64) -> MonotonicTime { MonotonicTime(nanoseconds: milliseconds * 1_000_000) }

  @Test("A watchdog hears twice in its time that the service is alive")
  func pace() {
    var watchdog = Watchdog(milliseconds: 8_000, at: at(0))
    #expect(watchdog.look(silent: [], waitsForDisk: false, at: at(0)) == .alive)
    #expect(watchdog.nextLook == at(4_000))
  }

  @Test("A part that does not answer keeps the watchdog silent")
  func hangingPart() {
    var watchdog = Watchdog(milliseconds: 8_000, at: at(0))
    #expect(watchdog.look(silent: ["raft thread"], waitsForDisk: false, at: at(4_000)) == .hangs(["raft thread"]))
    #expect(watchdog.nextLook == at(4_500), "a late answer is passed on in time")
    #expect(watchdog.look(silent: [], waitsForDisk: false, at: at(4_500)) == .alive)
  }

  @Test("A service that waits for its disk counts as alive")
  func stuckDisk() {
    var watchdog = Watchdog(milliseconds: 8_000, at: at(0))
    #expect(watchdog.look(silent: ["raft thread"], waitsForDisk: true, at: at(4_000)) == .waitsForDisk(["raft thread"]))
  }
}

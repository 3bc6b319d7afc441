import CacheSidecar
import DeliveryCore
import HostSupport
import Janitors
import LeaseholdServerCommands
import LeaseholdServiceSupport
import Primitives
import SidecarCore
import SidecarServer
import Synchronization

/// Passes the lines and the requests of a janitor's thread to the sidecar, in one order.
final class JanitorChannel: JanitorHost {
  private struct Lines: JanitorLines {
    let connection: DirectConnection
    let arrivals: Wakeup
    let janitorsWakeup: Wakeup

    func send(_ bytes: [UInt8]) -> String? {
      connection.send(bytes)
      return nil
    }

    func receive(withinMilliseconds time: Int64, isAsleep: Bool) -> ReceivedBytes {
      var bytes = connection.take()
      if bytes?.isEmpty == true {
        if isAsleep { janitorsWakeup.wait(atMostMilliseconds: time, orFor: arrivals.descriptor) }
        arrivals.wait(atMostMilliseconds: isAsleep ? 0 : time)
        bytes = connection.take()
      }
      guard let bytes else { return .closed(reason: "the sidecar has ended the subscription") }
      return bytes.isEmpty ? .quiet : .bytes(bytes)
    }

    func close() { connection.close() }
  }

  let link: JanitorLink
  let localDisks: LocalDisks
  let runningJobs: RunningJobs
  let wasOff: Bool
  private let sidecar: any HostingSidecar
  private let own: SidecarCache
  private let store: HostedStore
  /// The latest one.
  private var connection: DirectConnection?
  /// Nil after the first scan.
  private var watch: WatchSession?

  init(
    _ sidecar: any HostingSidecar, _ cache: SidecarCache, _ link: JanitorLink, _ store: HostedStore,
    disks: LocalDisks, jobs: RunningJobs, watch: WatchSession?
  ) {
    localDisks = disks
    runningJobs = jobs
    self.sidecar = sidecar
    own = cache
    self.link = link
    self.store = store
    self.watch = watch
    wasOff = watch?.wasOff == true
  }

  var isAttached: Bool { sidecar is AttachedHosting }
  var mayHaveOtherRoots: Bool { sidecar.leavesSpaceToJanitors(of: own) }
  var isCutOff: Bool { sidecar.isCutOff }
  var downSince: Int64? { watch == nil ? nil : sidecar.downSince(of: own) }

  func connect() -> any JanitorLines {
    let arrivals = Wakeup()
    let new = sidecar.connect(waking: arrivals)
    connection = new
    return Lines(connection: new, arrivals: arrivals, janitorsWakeup: link.wakeup)
  }

  func hasOpened(_ key: Bytes) -> Bool { sidecar.target.ownReads.expects(EntryName(cache: own.name, key: key)) }

  func claimsOpening(of key: Bytes) -> Bool { sidecar.target.ownReads.claims(own.name, key, .hit) }

  var endedOpenings: Int { sidecar.target.ownReads.endedCount }

  func forgetOpenings(through count: Int) { sidecar.target.ownReads.forgetOpenings(of: own.name, through: count) }

  func recordReads(with recorder: OwnReads.Recorder?) { sidecar.target.ownReads.setRecorder(of: own.name, recorder) }

  func take(_ report: JanitorReport) -> Int64? { sidecar.take(report, of: own) }

  func forEachKey(_ body: (UnsafeBufferPointer<UInt8>, Int64) -> Bool) -> Int64? { sidecar.forEachKey(of: own, body) }

  func completed(_ standings: Standings) -> Standings { own.completed(standings) }

  func send(_ request: JanitorRequest, answering sent: StoreRequest) {
    // An idle janitor sends nothing else, and this wakes no other thread.
    if case .census(let census) = request { return sent.deliver(.success(sidecar.take(census, of: own))) }
    let perform: @Sendable () -> Void = { [sidecar, own] in
      Task {
        let result = await Result(awaiting: { () async throws(SidecarStoreError) in
          try await sidecar.answer(request, about: own)
        })
        sent.deliver(result.mapError { Self.failure($0, of: request) })
      }
    }
    if case .standings = request {
      // A disk that fills cannot wait for lines that wait for the cluster.
      perform()
    } else if let connection {
      connection.inTurn(perform)
    } else {
      perform()
    }
  }

  /// A janitor repeats a request for as long as the sidecar is away. It must not do so with references that are refused.
  private static func failure(_ error: SidecarStoreError, of request: JanitorRequest) -> IndexClient.Failure {
    if case .unavailable = error { return .away(error.description) }
    return request.isAboutReferences ? .refused(error.description) : .away(error.description)
  }

  func note(_ tracking: UseTracking) {
    let cache = own.name
    let source = store.source
    switch tracking {
    case .state(let fault) where !store.isHeard:
      // Without the kernel's reports, the folder is a hook only for as long as it has a fault to show.
      guard let fault else { return sidecar.target.ears.unlisten(cache, source: source) }
      sidecar.target.ears.listen(cache, source: source, prefix: "/", kind: .folder)
      sidecar.target.ears.noteFolder(cache, source: source, fault)
    case .state(let fault):
      sidecar.target.ears.noteFolder(cache, source: source, fault)
      sidecar.target.ears.noteLog(cache, source: source, isBehind: false)
    case .uses(let count, let latest):
      let tally = LineTally(
        reports: UInt64(count), idle: 0, outside: 0, unreadable: 0, latestKey: "\(latest)", outsideExample: nil,
        unreadableExample: nil)
      sidecar.target.ears.note(tally, cache, source: source)
    case .scanned: watch.take()?.endStart()
    case .caughtUp: sidecar.target.ears.noteLog(cache, source: source, hasEverything: true)
    case .overflow:
      sidecar.target.metrics.countGaps(.kernel, 1)
      sidecar.target.ears.noteLoss(cache, source: source)
    }
  }
}

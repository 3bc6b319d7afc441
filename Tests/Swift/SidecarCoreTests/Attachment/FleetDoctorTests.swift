import InsightCore
import SidecarCore
import Testing
import TextFormats

@Suite("One checkup for a whole cluster")
struct FleetDoctorTests {
  private static let day: Int64 = 86_400_000
  private static let now = 1_000 * day
  private static let members = ["m1", "m2", "m3"]

  /// The own checkups of a healthy cluster, in which a cache server is attached to m2.
  private var parts: [String: Checkup] = [:]

  init() {
    for name in Self.members {
      var part = Checkup(
        wallMilliseconds: Self.now, runningMilliseconds: 5_000, clockShiftMilliseconds: 0, events: "/events.sock",
        store: Checkup.Store(answerMilliseconds: 2, problem: nil))
      part.name = name
      var cache = Checkup.Cache(name: "c", ttlMilliseconds: Self.day)
      cache.settings = ["ttl": "1d"]
      var janitor = Checkup.Subscriber(name: "janitor-c@server", isConnected: name == "m2")
      janitor.isElsewhere = name != "m2"
      cache.subscribers = [janitor]
      if name == "m2" {
        var hook = Checkup.Hook(.folder, source: "/srv/c", prefix: "")
        hook.place(on: "server")
        cache.hooks = [hook]
        part.attached = [Self.sidecar("server", at: name, process: "1")]
      }
      part.caches = [cache]
      part.revocationFiles = [Checkup.RevocationFile(file: "ca.crl", use: "clients", isStrict: false)]
      parts[name] = part
    }
  }

  private static func sidecar(_ name: String, at member: String, process: String) -> Checkup.Attached {
    var sidecar = Checkup.Attached(name: name, member: member)
    sidecar.process = process
    sidecar.version = "0.12.0"
    return sidecar
  }

  /// As `doctor` gets it from this member.
  private func checkup(at member: String) throws -> Checkup {
    var whole = try #require(parts[member])
    whole.members = Self.members.map { Checkup.Member(name: $0, lag: 0) }
    whole.merge(try parts.filter { $0.key != member }.mapValues { try Checkup(JSONValue(parsing: $0.json)) })
    let received = try Checkup(JSONValue(parsing: whole.json))
    #expect(received == whole)
    return received
  }

  /// Expects that each member has exactly one problem with this text, or none.
  private func expect(_ mark: Finding.Mark, _ text: String?, sourceLocation: SourceLocation = #_sourceLocation) throws {
    for member in parts.keys {
      let troubles = Diagnosis(try checkup(at: member)).findings.filter { $0.mark != .well }
      #expect(troubles.map(\.mark) == (text == nil ? [] : [mark]), "\(troubles)", sourceLocation: sourceLocation)
      #expect(troubles.allSatisfy { $0.text.contains(text ?? "") }, "\(troubles)", sourceLocation: sourceLocation)
    }
  }

  @Test("A healthy cluster is well on the members without a cache server too")
  func healthy() throws { try expect(.well, nil) }

  @Test("A janitor that no member has is a fault on all of them")
  mutating func absentJanitor() throws {
    parts["m2"]?.caches[0].subscribers[0].isConnected = false
    try expect(.fault, "janitor-c@server is not connected")
  }

  @Test("Two processes with one name are a fault, but one that moves to another member is not")
  mutating func clones() throws {
    parts["m3"]?.attached = [Self.sidecar("server", at: "m3", process: "1")]
    try expect(.well, nil)
    parts["m3"]?.attached[0].process = "2"
    try expect(.fault, "2 sidecars are attached under the name server")
  }

  @Test("A member of a release before 0.12 is a fault")
  mutating func oldRelease() throws {
    try expect(.well, nil)
    for name in Self.members { parts[name]?.oldReleases = ["m3": "0.11.0"] }
    try expect(.fault, "m3 runs release 0.11.0")
  }

  @Test("Runners with one certificate get one finding")
  mutating func sharedCertificate() throws {
    for number in 0..<20 {
      var certificate = Checkup.Certificate(file: "client.crt", use: "shown to the cluster")
      certificate.machine = "runner\(number)"
      certificate.endsMilliseconds = Self.now + Self.day
      parts[Self.members[number % 3]]?.certificates.append(certificate)
    }
    try expect(.fault, "and 8 more (shown to the cluster) expires in")
  }

  @Test("The end of a revocation list matters only if it is checked strictly")
  mutating func listEnd() throws {
    parts["m3"]?.revocationFiles[0].endsMilliseconds = Self.now
    try expect(.well, nil)
    parts["m3"]?.revocationFiles[0].isStrict = true
    try expect(.fault, "(revocation list for clients) has expired")
  }

  @Test("A member that lacks a revocation is named")
  mutating func staleList() throws {
    for name in ["m1", "m2"] { parts[name]?.revocationFiles[0].entries = 1 }
    try expect(.fault, "the revocation list for clients on m3 differs")
  }

  @Test("A member that lacks a cache, or has other settings for it, is named")
  mutating func settings() throws {
    parts["m3"]?.caches[0].settings["silence"] = "1d"
    try expect(.fault, "the members disagree about silence: none on m1, none on m2, 1d on m3")
    parts["m3"]?.caches = []
    try expect(.fault, "its uses are refused at m3")
  }

  @Test("A full disk of one member is a fault on all")
  mutating func fullDisk() throws {
    parts["m1"]?.store.isDiskFull = true
    try expect(.fault, "the disk of the data directory is full")
  }

  @Test("A member that does not answer is not taken for one without sidecars")
  mutating func silentMember() throws {
    parts["m3"] = nil
    try expect(.note, "at m3 are not examined here")
  }

  @Test("An attached sidecar keeps its member's refused reload beside its own facts")
  mutating func relayed() throws {
    parts["m2"]?.refusedReload = "a typo"
    var relayed = try checkup(at: "m2")
    relayed.pass(to: "server")
    relayed.refusedReload = nil
    let faults = Diagnosis(relayed).findings.filter { $0.mark == .fault }
    #expect(faults.map(\.text) == ["the last reload on m2 was refused: a typo"])
  }

  @Test("Advice counts the uses at all members, and each eviction once")
  func advice() {
    var books: [String: AgeBook] = [:]
    for name in Self.members {
      books[name, default: AgeBook()].note(.hit, ageMilliseconds: 5, size: CompactSize(1), at: Self.now)
      books[name, default: AgeBook()].note(.expired, ageMilliseconds: 5, size: CompactSize(1), at: Self.now)
    }
    let sum = AgeBook.joined(books).sum
    #expect(sum.total(.hit).entries == 3 && sum.total(.expired).entries == 1)
  }
}

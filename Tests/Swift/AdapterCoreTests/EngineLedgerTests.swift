import AdapterCore
import DeliveryCore
import Primitives
import SidecarCore
import Testing
import TextFormats

@Suite("The entries of a container engine")
struct EngineLedgerTests {
  private static let start: Int64 = 1_000_000_000
  private static let hour: Int64 = 3_600_000

  private static func id(_ digit: Character) -> String { String(repeating: digit, count: 64) }

  private static func image(
    _ digit: Character, _ tags: [String], layers: [String], parent: Character? = nil, size: Int64 = 10
  ) -> EngineImage {
    var image = EngineImage(id: id(digit), tags: tags)
    image.layersOfPlatforms = [layers]
    image.parent = parent.map(id)
    image.sizeBytes = size
    return image
  }

  /// `app` is built on `base` as BuildKit does it, without a parent.
  private static let family = [
    image("a", ["base:1"], layers: ["x"], size: 100), image("b", ["app:1", "app:2"], layers: ["x", "y"], size: 130),
    image("c", ["other:latest"], layers: ["y"]),
  ]

  /// Has adopted these images. A pattern may end with a star.
  private static func ledger(_ images: [EngineImage] = family, _ settings: EngineSettings = EngineSettings())
    -> EngineLedger
  {
    var ledger = EngineLedger(settings) { pattern, text in pattern.hasSuffix("*") && text.hasPrefix(pattern.dropLast())
    }
    ledger.beginHearing(at: start)
    ledger.reconcile(with: [:])
    ledger.take([], images: images, containers: [], volumes: ["cache-1": 5, "database": 7], at: start)
    _ = ledger.takeNews()
    return ledger
  }

  private static func keys(_ news: [JanitorNews], _ kind: JanitorNews.Kind) -> Set<String> {
    Set(news.filter { $0.kind == kind }.compactMap { $0.key.text })
  }

  private static func decision(
    _ ledger: EngineLedger, _ key: String, _ reason: EvictionReason, due: Set<String> = [], pins: Set<String> = [],
    at now: Int64 = start + 2 * hour
  ) -> EngineLedger.Decision {
    let event = EvictEvent(
      sequence: 1, entry: EntryName(cache: "c", key: Bytes(key)), generation: 1, reason: reason, sizeBytes: 0,
      idleMilliseconds: hour, registeredAtMilliseconds: 0, lastUseMilliseconds: 0, attempt: 1)
    var rules = CacheRules(policy: try! CachePolicy(name: "c"))
    for pin in pins { rules.pins.insert(Pin(Bytes(pin))) }
    let obstacles = ledger.obstacles(isForSpace: reason == .size, rules: rules, at: now)
    return ledger.decide(event, obstacles: obstacles, due: due, ttlMilliseconds: hour, at: now)
  }

  @Test("After the clock was set back, a use is reported and ranks after the earlier ones")
  func setBack() {
    var ledger = Self.ledger()
    let base = EngineLedger.Thing.image(id: Self.id("a"))
    let other = EngineLedger.Thing.image(id: Self.id("c"))
    ledger.note([base: Self.start + Self.hour, other: Self.start + 2 * Self.hour], at: Self.start + 2 * Self.hour)
    _ = ledger.takeNews()
    ledger.setBack(to: Self.start)
    ledger.note([base: Self.start], at: Self.start)
    #expect(Self.keys(ledger.takeNews(), .opened) == ["base:1"])
    #expect(ledger.usedAt == [base: Self.start, other: Self.start - 1])
  }

  @Test("An image is one entry with what it adds to its base, and a volume is one only on request")
  func entries() {
    #expect(Self.ledger().entries.mapValues(\.sizeBytes) == ["base:1": 100, "app:1": 30, "other:latest": 10])
    var settings = EngineSettings()
    settings.volumes = ["cache-*"]
    settings.excluded = ["app:2", "oth*"]
    #expect(Set(Self.ledger(Self.family, settings).entries.keys) == ["base:1", "volume/cache-1"])
  }

  @Test(
    "Each spelling of an image renews it and its base",
    arguments: [
      "app:2", "docker.io/library/app:1", "library/app:1", "index.docker.io/app:1", "index.docker.io/library/app:2",
      "bbbb", "sha256:" + String(repeating: "b", count: 64),
    ])
  func uses(_ typed: String) {
    var ledger = Self.ledger()
    let event = EngineEvent(.container(id: "gone", image: typed), atMilliseconds: Self.start + 1)
    ledger.take([event], at: Self.start + 2)
    #expect(Self.keys(ledger.takeNews(), .opened) == ["app:1", "base:1"])
  }

  @Test("A tag that moves takes its key along, and its former image keeps its age")
  func movedTag() {
    var ledger = Self.ledger([Self.image("a", ["app:1"], layers: ["x"])])
    let images = [Self.image("a", [], layers: ["x"]), Self.image("b", ["app:1"], layers: ["y"])]
    ledger.take([], images: images, at: Self.start + Self.hour)
    let news = ledger.takeNews()
    #expect(Self.keys(news, .written) == ["app:1"])
    #expect(
      news.contains(JanitorNews(Bytes("sha256:aaaaaaaaaaaa"), .found, sizeBytes: 10, idleMilliseconds: Self.hour)))
  }

  @Test("A base goes after the images that are built on it, and only if they are due")
  func bases() {
    let ledger = Self.ledger()
    let both = EngineLedger.Decision.remove([.image(id: Self.id("b")), .image(id: Self.id("a"))])
    #expect(Self.decision(ledger, "base:1", .expired) == .keep(.base(of: "app:1", nil)))
    #expect(Self.decision(ledger, "base:1", .expired, due: ["app:1"]) == both)
    #expect(Self.decision(ledger, "base:1", .size) == both)
    #expect(Self.decision(ledger, "base:1", .size, pins: ["app:2"]) == .keep(.base(of: "app:1", .pinned(as: "app:2"))))
    #expect(Self.decision(ledger, "unknown:1", .expired) == .absent)
  }

  @Test("A stopped container keeps its image")
  func containers() {
    var ledger = Self.ledger()
    ledger.take([], containers: [EngineContainer(id: "1", name: "job", image: Self.id("c"))], at: Self.start)
    #expect(Self.decision(ledger, "other:latest", .deleted) == .keep(.container(name: "job", isRunning: false)))
  }

  @Test("A limit spares an image until its hold is over, and a use overtakes an expiry")
  func hold() {
    var ledger = Self.ledger()
    let end = Self.start + ledger.settings.holdMilliseconds
    ledger.take([EngineEvent(.image("other"), atMilliseconds: Self.start)], at: Self.start)
    #expect(Self.decision(ledger, "other:latest", .size, at: end - 1) == .keep(.held(untilMilliseconds: end)))
    #expect(Self.decision(ledger, "other:latest", .size, at: end) == .remove([.image(id: Self.id("c"))]))
    #expect(Self.decision(ledger, "other:latest", .expired, at: end) == .keep(.used))
  }

  @Test("A step of a build belongs to its only image, which stays while the step has a container")
  func steps() {
    var ledger = Self.ledger([
      Self.image("a", [], layers: ["x"]), Self.image("b", ["app:1"], layers: ["x", "y"], parent: "a"),
    ])
    #expect(Set(ledger.entries.keys) == ["app:1"])
    ledger.take([], containers: [EngineContainer(id: "1", name: "job", image: Self.id("a"))], at: Self.start)
    #expect(Self.decision(ledger, "app:1", .expired) == .keep(.container(name: "job", isRunning: false)))
  }

  private static let spelled = [
    image("a", ["app:1"], layers: ["x"]), image("b", ["registry.example/team/db:16"], layers: ["y"]),
    image("c", ["localhost/own:latest"], layers: ["z"]),
  ]

  @Test(
    "An exclusion takes any spelling, and matches an implied registry only if it spells that out",
    arguments: [
      ("library/app", ["app:1"]), ("docker.io/app:1", ["app:1"]), ("index.docker.io/library/a*", ["app:1"]),
      ("docker.io/*", ["app:1"]), ("own", ["localhost/own:latest"]), ("d*", []), ("li*", []), ("library/own", []),
    ] as [(String, Set<String>)])
  func exclusions(pattern: String, excluded: Set<String>) {
    var settings = EngineSettings()
    settings.excluded = [pattern]
    let all = Set(Self.spelled.flatMap(\.tags))
    #expect(all.subtracting(Self.ledger(Self.spelled, settings).entries.keys) == excluded)
  }

  @Test(
    "A pin keeps the image that is found under its name",
    arguments: ["library/app:1", "index.docker.io/app:1", "db:16", "team/db:16", "docker.io/library/own", "bbbb"])
  func pins(_ name: String) throws {
    let ledger = Self.ledger(Self.spelled)
    let thing = try #require(ledger.thing(called: name))
    #expect(ledger.things(coveredBy: Pin(Bytes(name))) == [thing])
    #expect(Self.decision(ledger, ledger.name(of: thing), .expired, pins: [name]) == .keep(.pinned(as: name)))
  }

  @Test(
    "A pin of another tag or of a part of a word covers nothing", arguments: ["app:2", "b:16", "db:1", "i*", "typo"])
  func emptyPins(_ name: String) {
    #expect(Self.ledger(Self.spelled).things(coveredBy: Pin(Bytes(name))).isEmpty)
  }

  private static func container(mounting name: String, createdAt time: Int64 = start) -> EngineContainer {
    var container = EngineContainer(id: "1", name: "job", image: id("b"))
    container.mountedImages = [name]
    container.createdSeconds = time / 1_000
    return container
  }

  @Test("A mounted image stays after its name has moved to another")
  func mounts() {
    var ledger = Self.ledger()
    ledger.take([], containers: [Self.container(mounting: "library/other")], at: Self.start)
    let moved = [Self.image("c", [], layers: ["y"]), Self.image("d", ["other:latest"], layers: ["z"])]
    ledger.take([], images: Self.family.dropLast() + moved, at: Self.start)
    for key in ["sha256:cccccccccccc", "other:latest"] {
      #expect(Self.decision(ledger, key, .expired) == .keep(.container(name: "job", isRunning: false)))
    }
  }

  @Test("For a while, an unseen container counts as mounting what the others of its image have mounted")
  func unseenMounts() {
    var ledger = Self.ledger()
    ledger.mountMemoryMilliseconds = Self.hour
    ledger.take([], containers: [Self.container(mounting: "other")], at: Self.start)
    ledger.take([], containers: [], at: Self.start)
    func renewed(at time: Int64) -> Set<String> {
      ledger.take([EngineEvent(.container(id: "gone", image: "app:1"), atMilliseconds: time)], at: time)
      return Self.keys(ledger.takeNews(), .opened)
    }
    #expect(renewed(at: Self.start + Self.hour) == ["app:1", "base:1", "other:latest"])
    #expect(renewed(at: Self.start + Self.hour + 1) == ["app:1", "base:1"])
  }

  @Test("Two images with the same layers and time renew each other, count their bytes once, and go one by one")
  func twins() {
    var ledger = Self.ledger([Self.image("a", ["child:1"], layers: ["x"]), Self.image("b", ["base:1"], layers: ["x"])])
    #expect(ledger.entries.values.map(\.sizeBytes).sorted() == [0, 10])
    #expect(Self.decision(ledger, "base:1", .expired) == .remove([.image(id: Self.id("b"))]))
    ledger.take([EngineEvent(.image("child:1"), atMilliseconds: Self.start + 1)], at: Self.start + 1)
    #expect(Self.keys(ledger.takeNews(), .opened) == ["child:1", "base:1"])
  }

  @Test("A reproducible build that adds no layer renews its base, although it seems to be older")
  func reproducibleChild() {
    var base = Self.image("a", ["base:1"], layers: ["x"])
    base.createdSeconds = 100
    base.taggedAtMilliseconds = 1
    var child = Self.image("b", ["child:1"], layers: ["x"])
    child.taggedAtMilliseconds = 2
    #expect(ImageFamily([base, child]).bases(of: child.id) == [base.id])
  }

  @Test("An image is a base by the layers of any of its platforms")
  func platforms() {
    var base = Self.image("a", ["base:1"], layers: ["x"])
    base.layersOfPlatforms.append(["arm"])
    let child = Self.image("b", ["child:1"], layers: ["arm", "y"])
    #expect(ImageFamily([base, child]).bases(of: child.id) == [base.id])
  }

  @Test(
    "A part of a manifest list goes only after the list, and so does an image whose removal could take the part along")
  func lists() {
    var part = Self.image("a", [], layers: ["x"])
    part.manifestDigests = ["sha256:1"]
    var list = EngineImage(id: Self.id("b"), tags: ["list:1"])
    list.isList = true
    list.partDigests = ["sha256:1", "sha256:remote"]
    let child = Self.image("c", ["child:1"], layers: ["x", "y"], parent: "a")
    let key = "sha256:aaaaaaaaaaaa"
    #expect(Self.decision(Self.ledger([part, list]), key, .expired) == .keep(.part(of: "list:1", nil)))
    #expect(
      Self.decision(Self.ledger([part, list]), key, .size) == .remove([.image(id: list.id), .image(id: part.id)]))
    #expect(Self.decision(Self.ledger([part, list, child]), "child:1", .expired) == .keep(.builtOnPart))
  }

  @Test("A failed removal pauses, its own tags do not count as a use, and a real use settles it")
  func failedRemovals() {
    var ledger = Self.ledger()
    var removals = FailedRemovals()
    let thing = EngineLedger.Thing.image(id: Self.id("c"))
    removals.note(FailedRemovals.Failure(reason: "", remedy: "", span: Self.start...(Self.start + 5)), of: thing)
    #expect(removals.pauses(at: Self.start + 5).keys.contains(thing))
    #expect(removals.pauses(at: Self.start + 5 + FailedRemovals.pauseMilliseconds).isEmpty)
    let later = EngineEvent(.image(Self.id("c")), atMilliseconds: Self.start + 6)
    #expect(removals.isEcho(EngineEvent(later.subject, atMilliseconds: Self.start + 5)))
    #expect(!removals.isEcho(later))
    removals.forgetSettled(in: ledger, at: Self.start + 6)
    #expect(removals.failures.count == 1)
    ledger.take([later], at: Self.start + 6)
    removals.forgetSettled(in: ledger, at: Self.start + 6)
    #expect(removals.failures.isEmpty)
  }

  @Test("Events are lost if the engine's full memory begins after the last known use")
  func replay() {
    func lostUntil(heardUntil: Int64?, count: Int) -> Int64? {
      var replay = EventReplay(heardUntil: heardUntil, at: 100)
      replay.take(Array(repeating: EngineEvent(.other, atMilliseconds: 50), count: count), at: 100)
      return replay.lostUntil
    }
    #expect(lostUntil(heardUntil: 40, count: 256) == 50)
    #expect(lostUntil(heardUntil: 60, count: 256) == nil)
    #expect(lostUntil(heardUntil: 40, count: 10) == nil)
    #expect(lostUntil(heardUntil: nil, count: 256) == nil)
  }

  @Test("Docker names a pulled image in the event's ID, and podman in an attribute")
  func events() throws {
    func subject(_ actor: String) throws -> EngineEvent.Subject? {
      let line = #"{"Type":"image","Action":"pull","timeNano":1000000,"Actor":\#(actor)}"#
      return EngineEvent(try JSONValue(parsing: Array(line.utf8)))?.subject
    }
    let ofDocker = try subject(#"{"ID":"app:1","Attributes":{"name":"app"}}"#)
    let ofPodman = try subject(#"{"ID":"","Attributes":{"name":"app:1"}}"#)
    #expect(ofDocker == .image("app:1"))
    #expect(ofPodman == .image("app:1"))
    #expect(EngineEvent(JSONValue.object([])) == nil)
  }
}

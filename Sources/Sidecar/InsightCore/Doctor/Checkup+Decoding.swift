import DeliveryCore
import Primitives
import SidecarCore
import TextFormats

/// Reads the output of `Checkup.encode`. Missing members count as unknown, so that answers of other versions can be
/// read.
extension Checkup {
  package struct Problem: Error, Hashable, CustomStringConvertible {
    package var description: String
  }

  package init(_ value: JSONValue) throws(Problem) {
    guard let time = value.milliseconds("time"), let store = value["store"], case .bool(let answers)? = store["answers"]
    else { throw Problem(description: "the time or the state of the store is missing") }
    self.init(
      wallMilliseconds: time, runningMilliseconds: value.milliseconds("running") ?? 0,
      clockShiftMilliseconds: value.milliseconds("clock_shift") ?? 0, events: value.text("events") ?? "",
      store: Store(
        answerMilliseconds: store.milliseconds("took") ?? 0,
        problem: answers ? nil : store.text("reason") ?? "no reason is given"))
    self.store.space = store["space"].map { space in
      StoreSpace(
        usedBytes: space.whole("used"), quotaBytes: space.whole("quota"), hasAlarm: space["alarm"] == .bool(true),
        refusedCount: space.whole("refused"))
    }
    self.store.openURLs = store.text("open_urls")?.split(separator: ",").map(String.init) ?? []
    for cache in value.elements("caches") { caches.append(try Cache(cache)) }
    name = value.text("name")
    members = value.elements("members").map { one in
      var member = Member(
        name: one.text("name") ?? "", isLearner: one["learner"] == .bool(true),
        lag: one["lag"].map { _ in one.whole("lag") }, alarms: one.texts("alarms"))
      member.state = one["sidecar"].map(MemberState.init(json:))
      member.isLinked = one["linked"] == .bool(true)
      member.problem = one.text("reason")
      member.testWrite = one.text("test_write").flatMap(TestWrite.Outcome.init(rawValue:))
      return member
    }
    decodeFleet(value)
    certificates = value.elements("certificates").map(Certificate.init)
    strayLines = LineTally(value["stray_lines"])
    refusedReload = value.text("refused_reload")
    configDifference = ConfigDifference(in: value)
    self.store.isDiskFull = store["disk_full"] == .bool(true)
    self.store.disks = DataDisk.list(in: store)
    self.store.refusedWrite = store.text("refused_write")
    self.store.isAPIWider = store["api_is_wider"] == .bool(true)
    self.store.memoryLimitBytes = store["memory_limit"] == nil ? nil : store.whole("memory_limit")
    isInImage = value["image"] == .bool(true)
    lostSockets = value.texts("lost_sockets")
    shortQueue = value["short_queue"] == nil ? nil : Int(value.whole("short_queue"))
    for one in value.elements("engine_callbacks") { listeners.callbacks.append(try Subscriber(one)) }
    guard let found = value["listeners"] else { return }
    listeners.count = found.whole("count")
    listeners.connectedHere = found.whole("connected_here")
    listeners.farBehind = found.whole("far_behind")
    listeners.slowest = found.text("slowest")
  }
}

extension Checkup.Cache {
  fileprivate init(_ value: JSONValue) throws(Checkup.Problem) {
    guard let name = value.text("cache") else { throw Checkup.Problem(description: "a cache has no name") }
    self.init(name: name, ttlMilliseconds: value.milliseconds("ttl") ?? 0)
    hearing = value.text("state").flatMap(CacheHearing.State.init) ?? .hears
    deafSidecars = value.texts("deaf_sidecars")
    goneSidecars = value.texts("gone_sidecars")
    silenceMilliseconds = value.milliseconds("silence")
    keepsWhenDeaf = value["keeps_when_deaf"] != .bool(false)
    liveEntries = value.whole("live")
    isCounted = value["counted"] != .bool(false)
    for hook in value.elements("hooks") { if let hook = Checkup.Hook(hook) { hooks.append(hook) } }
    toldMilliseconds = value.milliseconds("told")
    heardMilliseconds = value.milliseconds("heard")
    unreportedBlobs = value.whole("unreported")
    for subscriber in value.elements("subscribers") { subscribers.append(try Checkup.Subscriber(subscriber)) }
    for waiting in value.elements("waiting_callbacks") {
      waitingCallbacks[waiting.text("name") ?? ""] = CallbackReport(fields: waiting["callback"])
    }
    owed = value.whole("owed")
    owedMilliseconds = value.milliseconds("owed_for")
    freeSpace = value.text("free_space")
    highBytes = value["high"] == nil ? nil : value.whole("high")
    liveBytes = value.whole("bytes")
    limitTrouble.kept = value["kept"].map { EntryAmount(entries: $0.whole("entries"), bytes: $0.whole("bytes")) }
    limitTrouble.storedBytes = value["behind_at"] == nil ? nil : value.whole("behind_at")
    unsizedEntries = value.whole("without_size")
    hasEmitRate = value["has_emit_rate"] == .bool(true)
    survey = value["ages"].map(AgeSurvey.init)
    missingMilliseconds = value["ages"]?.milliseconds("missing") ?? 0
    folders = value.elements("folders").compactMap(JanitorCensus.init)
    keepsEntriesWithoutFile = value["keeps_without_file"] == .bool(true)
    hasTemporaryRoots = value["temporary_roots"] == .bool(true)
    settings = value.textsByName("settings")
    hiddenSettings = value.textsByName("hidden_settings")
    warnings = value.texts("warnings")
    lackingMembers = value.texts("lacking_members")
    disagreements = value.elements("disagreements").map(Checkup.Disagreement.init(json:))
    actions = value["actions"].map { value in
      Checkup.Actions(
        rule: value.text("refs").flatMap(CachePolicy.RefsRule.init(rawValue:)) ?? .bazel, place: value.text("place"),
        unread: value.whole("unread"), problem: value.text("reason"))
    }
  }
}

extension AgeSurvey {
  fileprivate init(_ value: JSONValue) {
    self.init()
    func amount(_ name: String) -> EntryAmount {
      EntryAmount(entries: value[name]?.whole("entries") ?? 0, bytes: value[name]?.whole("bytes") ?? 0)
    }
    longestIdleMilliseconds = value.milliseconds("longest_idle")
    (overdue, older, pinned) = (amount("overdue"), amount("older_ttl"), amount("pinned"))
    longestOlderTTLMilliseconds = value.milliseconds("longest_older_ttl") ?? 0
  }
}

extension Checkup.Hook {
  /// Nil for a kind that only a later version knows.
  fileprivate init?(_ value: JSONValue) {
    guard let kind = value.text("kind").flatMap(Kind.init), let source = value.text("source") else { return nil }
    self.init(kind, source: source, prefix: value.text("prefix") ?? "/")
    machine = value.text("machine")
    lines = LineTally(value["lines"])
    heardMilliseconds = value.milliseconds("heard")
    if let fault = value["fault"], let reason = fault.text("reason") {
      self.fault = Fault(reason: reason, remedy: fault.text("remedy") ?? "")
    }
  }
}

extension Checkup.Subscriber {
  fileprivate init(_ value: JSONValue) throws(Checkup.Problem) {
    self.init(name: value.text("name") ?? "", isConnected: value["connected"] == .bool(true))
    isElsewhere = value["elsewhere"] == .bool(true)
    sidecar = value.text("sidecar")
    expires = value["expires"] == .bool(true)
    isRequired = value["required"] == .bool(true)
    callback = CallbackReport(fields: value["callback"])
    callbackAgeMilliseconds = value.milliseconds("callback_age")
    events = value["events"].map { fields in
      var events = EventBacklog()
      events.cancels = fields.whole("cancels")
      events.others = fields.whole("confirmations")
      events.oldestMilliseconds = fields.timestamp("oldest")
      events.isWhole = fields["complete"] != .bool(false)
      return events
    }
    toldMilliseconds = value.milliseconds("told")
    parked = Int(value.whole("parked"))
    if value["caught_up"] == .bool(true) { backlog = .caughtUp }
    if let waited = value.milliseconds("owed_for") { backlog = .oldest(waitedMilliseconds: waited) }
    diskVerdict = value["disk_verdict"].map { fields in
      DiskVerdict(
        isShort: fields["short"] == .bool(true), isBelowHardMark: fields["below_hard_mark"] == .bool(true),
        company: fields.texts("company"))
    }
    guard let report = value["janitor"] else { return }
    do throws(OpFailure) { janitor = try JanitorReport(fields: report) } catch {
      throw Checkup.Problem(description: "the report of the janitor \(name) cannot be read: \(error.message)")
    }
  }
}

extension Checkup.Certificate {
  fileprivate init(_ value: JSONValue) {
    self.init(file: value.text("file") ?? "", use: value.text("use") ?? "")
    machine = value.text("machine")
    problem = value.text("reason")
    beginsMilliseconds = value.timestamp("begins") ?? 0
    endsMilliseconds = value.timestamp("ends") ?? 0
  }
}

extension LineTally {
  fileprivate init(_ value: JSONValue?) {
    self.init()
    guard let value else { return }
    func count(_ name: String) -> UInt64 { UInt64(clamping: value.whole(name)) }
    self.init(
      reports: count("reports"), elsewhere: count("elsewhere"), idle: count("nothing"), outside: count("outside"),
      unreadable: count("unreadable"), latestKey: value.text("latest_key"),
      outsideExample: value.text("outside_example"), unreadableExample: value.text("unreadable_example"))
  }
}

import DeliveryCore
import Primitives
import SidecarCore
import TextFormats

/// Writes a checkup as JSON. Unknown values are left out.
extension Checkup {
  package func encode(into writer: inout JSONWriter) {
    writer.member("time", secondsOfMilliseconds: wallMilliseconds)
    writer.member("running", secondsOfMilliseconds: runningMilliseconds)
    writer.member("clock_shift", secondsOfMilliseconds: clockShiftMilliseconds)
    writer.member("events", events)
    if let name { writer.member("name", name) }
    writer.object("store") { writer in
      writer.member("answers", store.problem == nil)
      writer.member("took", secondsOfMilliseconds: store.answerMilliseconds)
      if let problem = store.problem { writer.member("reason", problem) }
      if !store.openURLs.isEmpty { writer.member("open_urls", store.openURLs.joined(separator: ",")) }
      if store.isDiskFull { writer.member("disk_full", true) }
      DataDisk.encode(store.disks, into: &writer)
      if let reason = store.refusedWrite { writer.member("refused_write", reason) }
      if store.isAPIWider { writer.member("api_is_wider", true) }
      if let bytes = store.memoryLimitBytes { writer.member("memory_limit", bytes) }
      guard let space = store.space else { return }
      writer.object("space") { writer in
        writer.member("used", space.usedBytes)
        writer.member("quota", space.quotaBytes)
        writer.member("alarm", space.hasAlarm)
        writer.member("refused", space.refusedCount)
      }
    }
    writer.array("members") { writer in
      for member in members {
        writer.object { writer in
          writer.member("name", member.name)
          writer.member("learner", member.isLearner)
          if let lag = member.lag { writer.member("lag", lag) }
          writer.member("linked", member.isLinked)
          if let outcome = member.testWrite { writer.member("test_write", outcome.rawValue) }
          if let problem = member.problem { writer.member("reason", problem) }
          writer.member("alarms", texts: member.alarms)
          if let state = member.state { writer.object("sidecar") { state.encode(into: &$0) } }
        }
      }
    }
    writer.array("caches") { writer in for cache in caches { writer.object { cache.encode(into: &$0) } } }
    writer.array("certificates") { writer in
      for certificate in certificates { writer.object { certificate.encode(into: &$0) } }
    }
    encodeFleet(into: &writer)
    writer.object("stray_lines") { strayLines.encode(into: &$0) }
    if let refusedReload { writer.member("refused_reload", refusedReload) }
    configDifference?.encode(asMemberOf: &writer)
    if isInImage { writer.member("image", true) }
    if !lostSockets.isEmpty { writer.member("lost_sockets", texts: lostSockets) }
    if let shortQueue { writer.member("short_queue", shortQueue) }
    if !listeners.callbacks.isEmpty {
      writer.array("engine_callbacks") { writer in
        for one in listeners.callbacks { writer.object { one.encode(into: &$0) } }
      }
    }
    guard listeners.count > 0 else { return }
    writer.object("listeners") { writer in
      writer.member("count", listeners.count)
      writer.member("connected_here", listeners.connectedHere)
      writer.member("far_behind", listeners.farBehind)
      if let slowest = listeners.slowest { writer.member("slowest", slowest) }
    }
  }
}

extension Checkup {
  /// The answer to `GET /v1/doctor`.
  package var json: [UInt8] {
    var writer = JSONWriter(reserving: 4_096)
    writer.object { encode(into: &$0) }
    writer.endLine()
    return writer.bytes
  }
}

extension Checkup.Cache {
  fileprivate func encode(into writer: inout JSONWriter) {
    writer.member("cache", name)
    writer.member("state", hearing.rawValue)
    writer.member("deaf_sidecars", texts: deafSidecars)
    writer.member("gone_sidecars", texts: goneSidecars)
    writer.member("ttl", secondsOfMilliseconds: ttlMilliseconds)
    if let silenceMilliseconds { writer.member("silence", secondsOfMilliseconds: silenceMilliseconds) }
    writer.member("keeps_when_deaf", keepsWhenDeaf)
    writer.member("counted", isCounted)
    writer.member("live", liveEntries)
    writer.array("hooks") { writer in for hook in hooks { writer.object { hook.encode(into: &$0) } } }
    if let toldMilliseconds { writer.member("told", secondsOfMilliseconds: toldMilliseconds) }
    if let heardMilliseconds { writer.member("heard", secondsOfMilliseconds: heardMilliseconds) }
    if unreportedBlobs > 0 { writer.member("unreported", unreportedBlobs) }
    writer.array("subscribers") { writer in
      for subscriber in subscribers { writer.object { subscriber.encode(into: &$0) } }
    }
    if !waitingCallbacks.isEmpty {
      writer.array("waiting_callbacks") { writer in
        for (name, report) in waitingCallbacks.sorted(by: { $0.key < $1.key }) {
          writer.object { writer in
            writer.member("name", name)
            writer.object("callback") { report.encode(into: &$0) }
          }
        }
      }
    }
    writer.member("owed", owed)
    if let owedMilliseconds { writer.member("owed_for", secondsOfMilliseconds: owedMilliseconds) }
    if let freeSpace { writer.member("free_space", freeSpace) }
    if let highBytes { writer.member("high", highBytes) }
    writer.member("bytes", liveBytes)
    if let kept = limitTrouble.kept { writer.object("kept") { kept.encode(into: &$0) } }
    if let stored = limitTrouble.storedBytes { writer.member("behind_at", stored) }
    writer.member("without_size", unsizedEntries)
    writer.member("has_emit_rate", hasEmitRate)
    if let survey {
      writer.object("ages") { writer in
        if let idle = survey.longestIdleMilliseconds { writer.member("longest_idle", secondsOfMilliseconds: idle) }
        writer.member("missing", secondsOfMilliseconds: missingMilliseconds)
        writer.object("overdue") { survey.overdue.encode(into: &$0) }
        writer.object("older_ttl") { survey.older.encode(into: &$0) }
        writer.member("longest_older_ttl", secondsOfMilliseconds: survey.longestOlderTTLMilliseconds)
        writer.object("pinned") { survey.pinned.encode(into: &$0) }
      }
    }
    writer.array("folders") { writer in for folder in folders { writer.object { folder.encode(into: &$0) } } }
    if keepsEntriesWithoutFile { writer.member("keeps_without_file", true) }
    if hasTemporaryRoots { writer.member("temporary_roots", true) }
    writer.member("settings", texts: settings)
    writer.member("hidden_settings", texts: hiddenSettings)
    if !warnings.isEmpty { writer.member("warnings", texts: warnings) }
    writer.member("lacking_members", texts: lackingMembers)
    writer.array("disagreements") { writer in for one in disagreements { writer.object { one.encode(into: &$0) } } }
    guard let actions else { return }
    writer.object("actions") { writer in
      writer.member("refs", actions.rule.rawValue)
      if let place = actions.place { writer.member("place", place) }
      writer.member("unread", actions.unread)
      if let problem = actions.problem { writer.member("reason", problem) }
    }
  }
}

extension Checkup.Hook {
  fileprivate func encode(into writer: inout JSONWriter) {
    writer.member("kind", kind.rawValue)
    writer.member("source", source)
    if let machine { writer.member("machine", machine) }
    writer.member("prefix", prefix)
    writer.object("lines") { lines.encode(into: &$0) }
    if let heardMilliseconds { writer.member("heard", secondsOfMilliseconds: heardMilliseconds) }
    guard let fault else { return }
    writer.object("fault") { writer in
      writer.member("source", source)
      writer.member("reason", fault.reason)
      writer.member("remedy", fault.remedy)
    }
  }
}

extension Checkup.Subscriber {
  fileprivate func encode(into writer: inout JSONWriter) {
    writer.member("name", name)
    writer.member("connected", isConnected)
    writer.member("elsewhere", isElsewhere)
    if let sidecar { writer.member("sidecar", sidecar) }
    if expires { writer.member("expires", true) }
    if isRequired { writer.member("required", true) }
    writer.member("parked", parked)
    switch backlog {
    case .unknown: break
    case .caughtUp: writer.member("caught_up", true)
    case .oldest(let waited): writer.member("owed_for", secondsOfMilliseconds: waited)
    }
    if let toldMilliseconds { writer.member("told", secondsOfMilliseconds: toldMilliseconds) }
    if let callback { writer.object("callback") { callback.encode(into: &$0) } }
    if let callbackAgeMilliseconds { writer.member("callback_age", secondsOfMilliseconds: callbackAgeMilliseconds) }
    if let events {
      writer.object("events") { writer in
        writer.member("cancels", events.cancels)
        writer.member("confirmations", events.others)
        if let oldest = events.oldestMilliseconds { writer.member("oldest", timestamp: oldest) }
        writer.member("complete", events.isWhole)
      }
    }
    if let diskVerdict {
      writer.object("disk_verdict") { writer in
        writer.member("short", diskVerdict.isShort)
        writer.member("below_hard_mark", diskVerdict.isBelowHardMark)
        writer.member("company", texts: diskVerdict.company)
      }
    }
    if let janitor { writer.object("janitor") { janitor.encode(into: &$0) } }
  }
}

extension Checkup.Certificate {
  fileprivate func encode(into writer: inout JSONWriter) {
    writer.member("file", file)
    writer.member("use", use)
    if let machine { writer.member("machine", machine) }
    if let problem { return writer.member("reason", problem) }
    writer.member("begins", timestamp: beginsMilliseconds)
    writer.member("ends", timestamp: endsMilliseconds)
  }
}

extension LineTally {
  fileprivate func encode(into writer: inout JSONWriter) {
    writer.member("reports", reports)
    if elsewhere > 0 { writer.member("elsewhere", elsewhere) }
    writer.member("nothing", idle)
    writer.member("outside", outside)
    writer.member("unreadable", unreadable)
    if let latestKey { writer.member("latest_key", latestKey) }
    if let outsideExample { writer.member("outside_example", outsideExample) }
    if let unreadableExample { writer.member("unreadable_example", unreadableExample) }
  }
}

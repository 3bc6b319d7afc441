import Primitives
import SidecarCore

/// Whether reports of a cache's use arrive, and if not, why.
struct HearingDiagnosis {
  let checkup: Checkup
  let cache: Checkup.Cache

  /// A cache is reported as quiet after a quarter of its TTL without a report, and at least an hour.
  private static let quietShare: Int64 = 4
  private static let minQuietMilliseconds: Int64 = 3_600_000
  private static let maxDelayMilliseconds: Int64 = 5_000
  private static let maxExampleCharacters = 160

  var findings: [Finding] {
    let faults = cache.hooks.compactMap { hook in hook.fault.map { finding(hook, $0) } }
    let others = sidecars
    let lines = cache.hooks.compactMap(lines)
    if !faults.isEmpty || others.contains(where: { $0.mark == .fault }) { return faults + others + lines }
    return [state] + others + lines
  }

  private func finding(_ hook: Checkup.Hook, _ fault: Checkup.Hook.Fault) -> Finding {
    let counts = hook.kind != .folder && hook.lines.total > 0 ? " (\(Self.counts(hook, withExamples: false)))" : ""
    let meanwhile =
      cache.keepsWhenDeaf
      ? "until then none of its entries expires" : "when-deaf=evict: entries in use are deleted meanwhile"
    let namesSource = fault.reason.hasPrefix("\(hook.source): ")
    let text = namesSource ? fault.reason : "\(hook.source): \(fault.reason)"
    return Finding(.fault(.failingSource), cache.name, .hearing, text + counts, remedy: "\(fault.remedy); \(meanwhile)")
  }

  private var sidecars: [Finding] {
    let explained = Set(cache.hooks.filter { $0.fault != nil }.compactMap(\.machine))
    let unexplained = cache.deafSidecars.filter { hearer in
      !explained.contains(AttachedHearing.sidecar(hearer) ?? String(hearer.prefix { $0 != "@" }))
    }
    let deaf = unexplained.map {
      Finding(
        .fault(.deafSidecar), cache.name, .hearing,
        "the sidecar \(AttachedHearing.sidecar($0) ?? $0) gets no reports of its use",
        remedy: "run `leasehold doctor` on that sidecar's machine")
    }
    // The records of hearing are read only every few seconds.
    let back = Set(checkup.attached.map { AttachedHearing.hearer($0.name) })
    return deaf + cache.goneSidecars.filter { !back.contains($0) }.map(gone)
  }

  private func gone(_ hearer: String) -> Finding {
    guard let name = AttachedHearing.sidecar(hearer) else {
      let removal = checkup.isInImage ? "" : ", or after `leasehold cluster remove \(hearer.prefix { $0 != "@" })`"
      return Finding(
        .note, cache.name, .hearing,
        "the sidecar \(hearer) has stopped, so the uses that are reported to it are missing",
        remedy: "start it again; if that sidecar was removed, entries age again after a day at the latest\(removal)")
    }
    let removal = checkup.isInImage ? "" : "`leasehold cluster remove \(name)` ends the wait, and "
    return Finding(
      .note, cache.name, .hearing,
      "the sidecar \(name) is not attached, so the uses that are reported to it are missing",
      remedy: "entries do not expire until it is back, for a day at most; \(removal)"
        + "nothing waits for a sidecar with --temporary")
  }

  // MARK: Without a fault

  private var state: Finding {
    let latest = cache.hooks.filter { $0.heardMilliseconds != nil }
      .min { ($0.heardMilliseconds ?? 0) < ($1.heardMilliseconds ?? 0) }
    let here = [latest?.heardMilliseconds, cache.toldMilliseconds].compactMap(\.self).min()
    guard let anywhere = cache.heardMilliseconds ?? here else { return nothingYet }
    // The sidecars' shared record lags behind by a moment.
    let isHere = here.map { $0 - anywhere < Self.maxDelayMilliseconds } ?? false
    let heard = isHere ? here ?? anywhere : anywhere
    let ago = Figures.duration(seconds: Double(heard) / 1_000) + " ago"
    // The first scan of a large folder may take hours, and the kernel's reports have a check of their own.
    let isWatched = cache.hooks.contains { $0.kind == .folder }
    if cache.unreportedBlobs > 0, !isWatched, !mayBeFedByImports { return lostReports(lastOne: ago) }
    if cache.hearing == .silent {
      return Finding(
        .note, cache.name, .hearing, "silent: the last report came \(ago)",
        remedy:
          "none of its entries expires until the next report, or until max-silence ends the pause; \(adviceIfInUse)")
    }
    if hasOutlastedPause(quietMilliseconds: heard) {
      return Finding(
        .note, cache.name, .hearing,
        "the last report came \(ago): max-silence has ended the pause, so its entries expire again",
        remedy: adviceIfInUse)
    }
    if cache.silenceMilliseconds == nil, cache.liveEntries > 0,
      heard > max(cache.ttlMilliseconds / Self.quietShare, Self.minQuietMilliseconds)
    {
      let setting = CachePolicy.advisedSilence(forTTLMilliseconds: cache.ttlMilliseconds)
      let left = Figures.duration(seconds: Double(max(0, cache.ttlMilliseconds - heard)) / 1_000)
      return Finding(
        .note, cache.name, .hearing,
        "the last report came \(ago): without another report the cache is empty in \(left)",
        remedy: "\(adviceIfInUse); \(setting) in its policy keeps the entries of a cache that is not used for a while")
    }
    if let latest, latest.heardMilliseconds == heard {
      let key = latest.lines.latestKey.map { "\($0) was used" } ?? "an entry was used"
      return Finding(
        .well, cache.name, .hearing,
        "\(key) \(ago), says \(latest.kind == .folder ? Self.reporter(of: latest) : latest.source)")
    }
    if here == nil, let folder = cache.hooks.first(where: { $0.kind == .folder }) { return unused(folder) }
    let place = isHere ? "from a server or a command" : origin(ofReportBefore: heard)
    return Finding(.well, cache.name, .hearing, "the last report came \(ago), \(place)")
  }

  /// A user who sets `silence: off` expects times without reports. Only a server's own list then shows that some are lost.
  private var mayBeFedByImports: Bool {
    let isListed: Bool = cache.subscribers.contains { $0.callback != nil && $0.callback?.listing == nil }
    return cache.settings["silence"] == "off" && !isListed
  }

  /// The state follows a beginning silence only after a moment, so a short excess proves nothing.
  private func hasOutlastedPause(quietMilliseconds quiet: Int64) -> Bool {
    guard cache.hearing == .hears, cache.liveEntries > 0, let silence = cache.silenceMilliseconds else { return false }
    return quiet > silence + Self.minQuietMilliseconds
  }

  private func lostReports(lastOne ago: String) -> Finding {
    let meanwhile =
      cache.silenceMilliseconds == nil
      ? "until then, blobs that are in use expire" : "until then, a limit on space may take blobs that are in use"
    return Finding(
      .fault(.noReports), cache.name, .hearing,
      "listings keep bringing new blobs (\(Figures.count(cache.unreportedBlobs)) so far), but the last report came \(ago)",
      remedy: "the cache is in use, so check why \(missingReports); \(meanwhile)")
  }

  private var adviceIfInUse: String { "if the cache is in use, check why \(missingReports)" }

  private var missingReports: String {
    cache.hooks.contains { $0.kind != .folder } ? "its access log does not arrive" : "no hit is reported"
  }

  /// The origin of a report that was not a use at this sidecar.
  private func origin(ofReportBefore milliseconds: Int64) -> String {
    if milliseconds > checkup.runningMilliseconds { return "before this sidecar started" }
    let isAlone = checkup.members.count == 1 && checkup.attached.isEmpty
    return isAlone ? "at this sidecar" : "at another sidecar"
  }

  private static func reporter(of hook: Checkup.Hook) -> String {
    hook.source.namesEngine ? "the container engine" : "the kernel"
  }

  private func unused(_ folder: Checkup.Hook) -> Finding {
    Finding(
      .well, cache.name, .hearing,
      "\(Self.reporter(of: folder)) reports uses in \(folder.source); there was none since the start")
  }

  private var nothingYet: Finding {
    if let folder = cache.hooks.first(where: { $0.kind == .folder }) { return unused(folder) }
    // Such machines report from their folders, and may have found only files that are older than their start.
    if cache.hasTemporaryRoots, cache.hooks.isEmpty {
      return Finding(
        .well, cache.name, .hearing, "temporary machines report the uses in their folders; there was none yet")
    }
    let text = "no use of this cache has ever been reported"
    // A few unreadable lines alone do not make a hook faulty, but here they are the only clue.
    if let hook = cache.hooks.first(where: { $0.lines.unreadable + $0.lines.outside > 0 }) {
      return Finding(
        .fault(.noReports), cache.name, .hearing, "\(text); \(hook.source): \(Self.counts(hook))", remedy: advice(hook))
    }
    if cache.hooks.contains(where: { $0.kind == .socket }), checkup.strayLines.total > 0 {
      return Finding(.fault(.noReports), cache.name, .hearing, text, remedy: Self.tagAdvice)
    }
    let places = cache.hooks.map {
      $0.kind == .log
        ? "writes its log to \($0.source)" : "may write to the socket \($0.source) and sends its log there"
    }
    guard !places.isEmpty else {
      return Finding(
        .fault(.noReports), cache.name, .hearing, text,
        remedy: "let the sidecar follow its log (--sidecar-tail, --sidecar-syslog), or report hits by the HTTP API, "
          + "as `leasehold hit KEY --cache \(cache.name)` does")
    }
    return Finding(
      .fault(.noReports), cache.name, .hearing, text,
      remedy:
        """
        fetch something from the cache and check again; if nothing changes, make sure that the server \
        \(places.joined(separator: ", or "))
        """
    )
  }

  // MARK: Lines

  private func lines(_ hook: Checkup.Hook) -> Finding? {
    guard hook.kind != .folder, hook.fault == nil, hook.lines.heard + hook.lines.idle > 0 else { return nil }
    let text = "\(hook.source): \(Self.counts(hook))"
    guard hook.lines.unreadable > 0 else {
      // A file may be the log of a whole server, but datagrams are sent for this cache.
      guard hook.kind == .socket, hook.lines.outside > 0 else { return Finding(.well, cache.name, .lines, text) }
      return Finding(
        .note, cache.name, .lines, text,
        remedy: "if these are uses of the cache, give their prefix as an additional --sidecar-strip")
    }
    return Finding(.note, cache.name, .lines, text, remedy: "if these are requests: \(advice(hook))")
  }

  private static func counts(_ hook: Checkup.Hook, withExamples: Bool = true) -> String {
    func example(_ text: String?) -> String { withExamples ? Self.example(text) : "" }
    let lines = hook.lines
    var parts = ["lines read: \(Figures.count(Int64(clamping: lines.total)))"]
    if lines.elsewhere > 0 { parts.append("for other shares: \(Figures.count(Int64(clamping: lines.elsewhere)))") }
    if lines.unreadable > 0 {
      parts.append(
        "not understood: \(Figures.count(Int64(clamping: lines.unreadable)))\(example(lines.unreadableExample))")
    }
    if lines.outside > 0 {
      let request = lines.outsideExample.map(LineAdvice.request)
      parts.append("outside \(hook.prefix): \(Figures.count(Int64(clamping: lines.outside)))\(example(request))")
    }
    return parts.joined(separator: ", ")
  }

  private static func example(_ text: String?) -> String {
    guard let text else { return "" }
    let isLong = text.count > maxExampleCharacters
    return " (such as \(text.prefix(maxExampleCharacters))\(isLong ? "…" : ""))"
  }

  private func advice(_ hook: Checkup.Hook) -> String {
    let owner = checkup.caches.count > 1 ? "\(cache.name)=" : ""
    if let line = hook.lines.unreadableExample { return LineAdvice.format(of: line, owner) }
    return LineAdvice.prefix(of: hook.lines.outsideExample ?? "", insteadOf: hook.prefix, owner)
  }

  private static let tagAdvice =
    "let the server's tag= name the cache (with _ for - and .), or give --sidecar-strip CACHE=/PREFIX/"

  /// A short queue matters only if a cache has no other hook, or datagrams arrive.
  static func queue(_ checkup: Checkup) -> [Finding] {
    let isUsed = checkup.caches.contains { cache in
      cache.hooks.allSatisfy { $0.kind == .socket } || cache.hooks.contains { $0.kind == .socket && $0.lines.total > 0 }
    }
    guard isUsed, let length = checkup.shortQueue else { return [] }
    return [
      Finding(
        .note, .lines, "the syslog socket holds only \(length) lines, so a parallel build loses reports unnoticed",
        remedy: "set net.unix.max_dgram_qlen=512 in this network namespace and restart, or give the cache a root")
    ]
  }

  static func strays(_ lines: LineTally) -> [Finding] {
    guard lines.unreadable > 0 else { return [] }
    return [
      Finding(
        .note, .lines,
        "lines at the syslog socket that belong to no cache: \(Figures.count(Int64(clamping: lines.unreadable)))"
          + example(lines.unreadableExample), remedy: tagAdvice)
    ]
  }
}

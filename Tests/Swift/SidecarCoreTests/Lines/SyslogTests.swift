import AccessLogs
import Primitives
import SidecarCore
import Testing

@Suite struct SyslogTests {
  /// Returns `tag|message` for each line.
  private func lines(_ datagram: String) -> [String] {
    SyslogDatagram(Array(datagram.utf8)[...]).map {
      "\(String(decoding: $0.tag, as: UTF8.self))|\(String(decoding: $0.message, as: UTF8.self))"
    }
  }

  @Test("Syslog headers are removed")
  func headers() {
    let expected = [
      // RFC 3164: nginx without and with the machine's name, HAProxy, Python without the time
      "<190>Nov 23 05:44:18 nginx: GET 200 - /k\n": ["nginx|GET 200 - /k"],
      "<190>Nov  3 05:44:18 web1 nginx: GET 200 - /k": ["nginx|GET 200 - /k"],
      "<134>Nov 23 05:44:18 host haproxy[123]: m: n": ["haproxy|m: n"],
      "<14>ccache: GET 200 - /k\0": ["ccache|GET 200 - /k"],
      "<190>2026-12-21T05:44:18.1+00:00 web1 c: GET 200 - /k": ["c|GET 200 - /k"],
      // RFC 5424
      "<190>1 2026-12-21T05:44:18.100+00:00 web1 c 77 - - GET 200 - /k": ["c|GET 200 - /k"],
      "<134>1 2026-12-21T14:37:00.165360+00:00 - haproxy 17996 - - 1.2.3.4 - -\n": ["haproxy|1.2.3.4 - -"],
      #"<13>1 - - - - - [a@1 x="] \" b"][b y="[z"] \#u{feff}GET 200 - /k"#: ["|GET 200 - /k"],
      "<13>1 2026-12-21T05:44:18Z web1 c 77 - -": ["c|"],
      // HAProxy's `short`, `timed` and `raw`
      "<6>GET 200 - /k": ["|GET 200 - /k"], "<6>2026-12-21T14:37:01.5+00:00 1.2.3.4:5 [t] fe": ["|1.2.3.4:5 [t] fe"],
      "GET 200 - /k": ["|GET 200 - /k"], "<190>no end": ["|no end"], "<>": ["|<>"], "<1": ["|<1"], "<1>": ["|"],
      // Several lines
      "GET 200 - /a1\nGET 200 - /a2\n": ["|GET 200 - /a1", "|GET 200 - /a2"],
      "<1>Nov 23 05:44:18 c: a\r\n\r\nb\n<1>Nov 23 05:44:18 d: e": ["c|a", "c|b", "d|e"],
      "": [], "\n\0\n": [],
    ]
    for (datagram, expected) in expected { #expect(lines(datagram) == expected, "\(datagram)") }
  }

  private func destination(_ text: String, _ mappings: [(String, Bytes)]) -> HookRouter.Destination? {
    let router = HookRouter(mappings.map { HookMapping(cache: $0.0, strippedPrefixes: [$0.1]) })
    return SyslogDatagram(Array(text.utf8)[...]).map { router.destination(of: $0) }.first
  }

  @Test("A syslog tag names the cache")
  func tags() {
    let caches: [(String, Bytes)] = [
      ("ccache", "/"), ("bazel-cache", "/"), ("a.b", "/"), ("x-y", "/"), ("x.y", "/"), ("x_y", "/"),
    ]
    func cache(_ tag: String, _ line: String = "GET 200 - /k") -> HookRouter.Destination? {
      destination("<190>Dec 21 05:44:18 \(tag): \(line)", caches)
    }
    let hit = LineMeaning.report(key: "k", .hit)
    for (tag, name) in [
      ("ccache", "ccache"), ("bazel_cache", "bazel-cache"), ("bazel-cache", "bazel-cache"), ("a_b", "a.b"),
      ("x_y", "x_y"),
      ("x.y", "x.y"),
    ] {
      #expect(cache(tag) == .cache(name, hit), "\(tag)")
    }
    for tag in ["bazel", "bazel_cach", "CCACHE", "nginx"] { #expect(cache(tag) == .nobody(hit), "\(tag)") }
    #expect(cache("other", "DELETE 204 - /k") == .nobody(.report(key: "k", .evict)))
    #expect(cache("other", "GET 404 - /k") == .nobody(.nothing))
    #expect(cache("other", "what") == .nobody(.unreadable))
    #expect(
      destination("<190>Dec 21 05:44:18 x_y: GET 200 - /k", [("x-y", "/"), ("x.y", "/")]) == .nobody(hit),
      "two could be meant")
  }

  @Test("Without a tag, the URL prefix tells the cache")
  func prefixes() {
    let caches: [(String, Bytes)] = [
      ("all", "/"), ("cc", "/cc/"), ("big", "/cc/big"), ("twin", "/twin/"), ("twin2", "/twin/"),
    ]
    func cache(_ tag: String, _ path: String) -> String? {
      guard case .cache(let cache, .report) = destination("<190>Dec 21 05:44:18 \(tag)GET 200 - \(path)", caches) else {
        return nil
      }
      return cache
    }
    for tag in ["", "nginx: ", "haproxy[7]: ", "other: "] {
      #expect(cache(tag, "/cc/k") == "cc")
      #expect(cache(tag, "/cc/big/k") == "big", "the longest prefix")
      #expect(cache(tag, "/twin/k") == nil, "two have it")
      #expect(
        cache(tag, "/k") == (tag == "other: " ? nil : "all"), "a name that is given is not passed over by default")
    }
    #expect(destination("GET 200 - /x/k", [("one", "/cc/")]) == .cache("one", .outside), "there is only this one")
    #expect(destination("GET 200 - /k", [("one", "/")]) == .cache("one", .report(key: "k", .hit)))
  }

  @Test("Lines are sorted by cache")
  func sorting() {
    let router = HookRouter([
      HookMapping(cache: "a", strippedPrefixes: ["/a/"]), HookMapping(cache: "b", strippedPrefixes: ["/b/"]),
    ])
    var harvest = SyslogHarvest()
    for text in [
      "GET 200 - /a/k\nGET 200 - /b/k", "<1>b: GET 404 - /b/k", "<1>c: GET 200 - /c/k", "what", "<1>c: what",
    ] {
      harvest.take(Array(text.utf8)[...], router)
    }
    #expect(harvest.reports.map(\.cache) == ["a", "b"])
    #expect(harvest.tallies["a"]?.reports == 1)
    #expect(harvest.tallies["b"]?.idle == 1)
    #expect(harvest.tallies[""]?.outside == 1)
    #expect(harvest.tallies[""]?.unreadable == 2)
    #expect(harvest.unclaimed.isEmpty)
    let twins = HookRouter([HookMapping(cache: "a"), HookMapping(cache: "b")])
    harvest.take(Array("<1>c: GET 200 - /k".utf8)[...], twins)
    #expect(harvest.unclaimed == ["c": "GET 200 - /k"])
    var lost = SyslogHarvest()
    lost.take(Array("<1>c: GET 200 - /k".utf8)[...], twins)
    #expect(lost.tallies[""]?.unreadableExample == "c: GET 200 - /k")
  }

  @Test("A warning is repeated hourly")
  func reminders() {
    var reminders = Reminders()
    let due = [0, 1, 3_599_999, 3_600_000, 3_600_001].map { reminders.isDue("a", at: $0) }
    #expect(due == [true, false, false, true, false])
    let other = reminders.isDue("b", at: 3_600_002)
    #expect(other)
  }
}

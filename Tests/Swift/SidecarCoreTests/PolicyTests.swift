import Primitives
import SidecarCore
import Testing
import TextFormats

@Suite struct PolicyTests {
  private func problem(_ flag: String) -> String {
    do {
      _ = try CachePolicy(flag: flag)
      return ""
    } catch { return error.description }
  }

  @Test("Defaults depend on the TTL")
  func defaults() throws {
    let long = try CachePolicy(flag: "bazel")
    #expect(long.ttlMilliseconds == 7 * 86_400_000)
    #expect(long.windowMilliseconds == 3_600_000)
    #expect(long.registration == .onHit)
    let short = try CachePolicy(flag: "c:ttl=10s")
    #expect(short.windowMilliseconds == 1_250)
    #expect(short.subscribers.isEmpty)
  }

  @Test("A flag can contain all settings")
  func flag() throws {
    let policy = try CachePolicy(
      flag: "bazel:ttl=7d,window=2h,jitter=0,register=explicit,subscribers=blobd-1+blobd-2")
    #expect(policy.windowMilliseconds == 7_200_000)
    #expect(policy.registration == .explicit)
    #expect(policy.subscribers == ["blobd-1", "blobd-2"])
    #expect(policy.terms(for: "x").grantedMilliseconds == 7 * 86_400_000 + 7_200_000)
    let again = try CachePolicy(name: policy.name, settings: policy.settings)
    #expect(again.settings.map(\.value) == policy.settings.map(\.value))
  }

  @Test("Jitter has three forms", arguments: ["0..25%", "25%", "25"]) func jitterForms(text: String) throws {
    #expect(try CachePolicy(flag: "c:jitter=\(text)").jitterPercent == 25)
  }

  @Test("Jitter is the same for a key everywhere and never shortens the TTL")
  func jitter() throws {
    let policy = try CachePolicy(flag: "c:ttl=1h")
    var seen: Set<Int64> = []
    for number in 0..<500 {
      let key = Bytes("key-\(number)")
      let terms = policy.terms(for: key)
      #expect(terms == policy.terms(for: key))
      #expect((0...900_000).contains(terms.jitterMilliseconds))
      seen.insert(terms.jitterMilliseconds)
    }
    #expect(seen.count > 450, "a mass upload does not expire in one moment")
    #expect(seen.max()! > 800_000)
  }

  @Test("An entry's own TTL limits its window")
  func ownTTL() throws {
    let policy = try CachePolicy(flag: "c:ttl=7d,window=1h,jitter=0")
    let terms = policy.terms(for: "k", ttlMilliseconds: 10_000)
    #expect(terms.windowMilliseconds == 5_000)
    #expect(terms.grantedMilliseconds == 15_000)
  }

  @Test("All settings keep their values as text and as JSON")
  func roundTrip() throws {
    let policy = try CachePolicy(
      flag: "c:ttl=7d,window=1h,refs=keep,rules=tmp/;ttl=1h|a%7Cb/;ttl=2h;pin|kept/;pin,"
        + "size=high=80GiB;low=70GiB;hard=90GiB;min-age=6h,emit-rate=100,unclaimed-after=30d,scope=node,subscribers=a+b"
    )
    var writer = JSONWriter()
    writer.object { policy.encode(into: &$0) }
    let settings = try CachePolicy.settings(of: try JSONValue(parsing: writer.bytes), cache: "c")
    let fromJSON = try CachePolicy(name: "c").overlaid(by: settings)
    let fromText = try CachePolicy(name: "c", settings: policy.settings)
    for again in [fromJSON, fromText] {
      #expect(again.settings.map(\.key) == policy.settings.map(\.key))
      #expect(again.settings.map(\.value) == policy.settings.map(\.value))
    }
    #expect(policy.rule(for: "a|b/x")?.isPinned == true)
    #expect(policy.size?.lowBytes == 70 << 30)
  }

  @Test("The first rule that matches counts")
  func rules() throws {
    let policy = try CachePolicy(flag: "c:ttl=7d,window=0s,jitter=0,rules=a/b/;ttl=1h|a/;ttl=2h")
    #expect(policy.terms(for: "a/b/c").ttlMilliseconds == 3_600_000)
    #expect(policy.terms(for: "a/c").ttlMilliseconds == 7_200_000)
    #expect(policy.terms(for: "b").ttlMilliseconds == 7 * 86_400_000)
    #expect(policy.terms(for: "a/c", ttlMilliseconds: 5_000).ttlMilliseconds == 5_000, "an entry's own comes first")
  }

  @Test("Size marks have defaults and an order")
  func sizeMarks() throws {
    let marks = try #require(try CachePolicy(flag: "c:size=high=80GiB").size)
    #expect((marks.lowBytes, marks.hardBytes, marks.minAgeMilliseconds) == (70 << 30, 90 << 30, 0))
    #expect(problem("c:size=low=1GiB").contains("size.high: missing"))
    #expect(problem("c:size=high=1GiB;low=2GiB").contains("size.low: must be at most high"))
    #expect(problem("c:size=high=2GiB;hard=1GiB").contains("size.hard: must be at least high"))
    #expect(
      problem("c:size=high=big").contains(
        "size.high: \"big\" is not a valid size (examples: 512MiB, 100GB, 1.5TB, or a number of bytes)"))
    #expect(problem("c:size=top=1").contains("known are high, low, hard and min-age"))
    #expect(problem("c:rules=a/").contains("says nothing; give it ttl or pin"))
    #expect(problem("c:rules=a/;ttl=1ms").contains("rules.ttl: 1ms must be at least 1s"))
    #expect(problem("c:emit-rate=0").contains("emit-rate"))
    #expect(problem("c:scope=all").contains("write group or node"))
    #expect(problem("c:unclaimed-after=1ms").contains("write 1s to 3650d"))
  }

  /// Texts that are almost policies lead to an error or to a policy, and never to a crash. A policy's own text can be
  /// parsed again.
  @Test("No text crashes the parser of policies")
  func anyText() throws {
    var random = SeededGenerator(seed: 7)
    let text = Array(
      "c:ttl=7d,window=1h,jitter=0..25%,refs=keep,rules=tmp/;ttl=1h|kept/;pin,size=high=80GiB;min-age=6h,emit-rate=9"
        .utf8)
    for _ in 0..<3_000 {
      var damaged = text
      for _ in 0..<Int.random(in: 1...4, using: &random) {
        let place = Int.random(in: 0..<damaged.count, using: &random)
        damaged[place] = UInt8.random(in: 0x20..<0x7f, using: &random)
      }
      guard let policy = try? CachePolicy(flag: String(decoding: damaged, as: UTF8.self)) else { continue }
      let again = try CachePolicy(name: policy.name, settings: policy.settings)
      #expect(again.settings.map(\.value) == policy.settings.map(\.value))
    }
  }

  @Test("Errors name the field and the remedy")
  func errors() {
    #expect(problem("c:ttl=10s,window=6s").contains("window: 6s is more than half of the ttl 10s; choose at most 5s"))
    #expect(problem("c:ttl=soon").contains("ttl: \"soon\" is not a valid duration (examples: 250ms"))
    #expect(problem("c:ttl=500ms").contains("must be at least 1s"))
    #expect(problem("c:ttl=4000d").contains("must be at most 3650d"))
    #expect(problem("c:tll=7d").contains("tll: unknown setting; known are ttl, size"))
    #expect(problem("c:ttl=7d,ttl=8d").contains("given twice"))
    #expect(problem("c:jitter=101").contains("jitter"))
    #expect(problem("c:register=never").contains("write on-hit or explicit"))
    #expect(problem("c:subscribers=a+a").contains("subscribers"))
    #expect(problem("c:ttl").contains("expected key=value"))
    #expect(problem("a/b").contains("1 to 64 characters"))
    #expect(problem("..:ttl=7d").contains("name"))
    #expect(problem(String(repeating: "x", count: 65)).contains("name"))
    #expect(problem("").contains("name"))
  }
}

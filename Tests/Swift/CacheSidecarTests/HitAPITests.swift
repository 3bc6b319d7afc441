import CacheSidecar
import Primitives
import Testing
import Wire

/// The HTTP API as a client sees it, without a socket.
@Suite struct HitAPITests {
  @Test("The status of a hit tells its effect")
  func hits() async throws {
    let fixture = try await EntryFixture("c:ttl=10s,jitter=0", "x:ttl=10s,register=explicit")
    let client = APIClient(fixture)
    #expect(try await client.send("POST", "/v1/caches/c/hit/cas/ab%20c").status == 201)
    #expect(try await client.send("POST", "/v1/caches/c/hit/cas/ab%20c").status == 204)
    #expect(try await fixture.record("cas/ab c")?.state == .live)
    #expect(try await client.send("POST", "/v1/caches/x/hit/k").status == 404)
    #expect(try await client.send("POST", "/v1/caches/c/hit?key64=_w8").status == 201)
    let missing = try await client.send("POST", "/v1/caches/nope/hit/k")
    #expect(missing.status == 404 && missing.body.contains("configured: c, x"))
    #expect(try await client.send("GET", "/v1/caches/c/hit/k").status == 405)
    #expect(try await client.send("POST", "/v1/caches/c/hit/").status == 400)
    #expect(try await client.send("POST", "/v1/caches/c/hit/a%zz").status == 400)
    let long = String(repeating: "x", count: 1_025)
    #expect(try await client.send("POST", "/v1/caches/c/hit/\(long)").status == 414)
    #expect(try await client.send("PUT", "/v1/caches/c/pons/k").status == 404)
    _ = await fixture.evict("cas/ab c")
    #expect(try await fixture.acknowledge(1, "cas/ab c", isLast: false) == .accepted)
    #expect(try await client.send("POST", "/v1/caches/c/hit/cas/ab%20c").status == 410)
  }

  @Test("Entries can be registered in batches")
  func registrations() async throws {
    let fixture = try await EntryFixture("c:ttl=100s,jitter=0,register=explicit")
    let client = APIClient(fixture)
    let path = "/v1/caches/c/entries"
    let lines =
      "{\"key\":\"a\",\"size\":5,\"idle\":60}\n\n{\"key64\":\"_w8\",\"idle\":0.5}\n{\"key\":\"b\",\"ttl\":\"9s\"}"
    let first = try await client.send("POST", path, lines)
    #expect(first.status == 200)
    #expect(first.body == #"{"entries":3,"registered":3,"known":0,"evicting":0}"# + "\n")
    #expect(try await fixture.record("a")?.sizeBytes == 5)
    #expect(try await fixture.record("b")?.ttlMilliseconds == 9_000)
    let shown = try await client.send("GET", "\(path)/a").body
    #expect(shown.contains("\"remaining\":52.5,") && shown.contains("\"idle\":60.0,"), "100 + 12.5 - 60 s: \(shown)")
    _ = await fixture.evict("b")
    let second = try await client.send("POST", path, lines.replacing(",\"ttl\":\"9s\"", with: ",\"idle\":1"))
    #expect(second.body == #"{"entries":3,"registered":0,"known":2,"evicting":1}"# + "\n")
    for (body, status) in [
      ("a\n", 400), ("{\"size\":1}", 400), ("{\"key\":\"a\",\"idle\":-1}", 400),
      ("{\"key\":\"a\",\"idle\":\"1d\"}", 400),
      ("{\"key\":\"a\",\"age\":1}", 400), ("{\"key\":\"\(String(repeating: "k", count: 1_025))\"}", 414), ("", 200),
    ] {
      #expect(try await client.send("POST", path, body).status == status, "\(body.prefix(40))")
    }
    #expect(try await client.send("PUT", path, "").status == 405)
  }

  @Test("The answer to a batch counts the effects of its hits")
  func batchCounts() async throws {
    let fixture = try await EntryFixture("c:ttl=10s,jitter=0", "x:ttl=10s,register=explicit")
    let client = APIClient(fixture)
    let first = try await client.send("POST", "/v1/caches/c/hits", "a\nb\r\n\n{\"key\":\"c\",\"refs\":[\"a\"]}\n")
    #expect(first.status == 200)
    #expect(
      first.body == #"{"hits":3,"renewed":0,"coalesced":0,"registered":3,"unknown":[],"evicting":[]}"# + "\n")
    #expect(try await fixture.record("c")?.refs == ["a"])
    let second = try await client.send("POST", "/v1/caches/c/hits", "a\nb\na")
    #expect(second.body.contains(#""hits":3,"renewed":0,"coalesced":3"#))
    let unknown = try await client.send("POST", "/v1/caches/x/hits", "a")
    #expect(unknown.body.contains(#""unknown":["a"]"#))
    let bad = try await client.send("POST", "/v1/caches/c/hits", "a\n{\"key\":1}")
    #expect(bad.status == 400 && bad.body.contains("line 2"))
  }

  @Test("Lists of keys may have byte-order marks, CRLF and leading dots")
  func keyLists() async throws {
    let fixture = try await EntryFixture("c:ttl=100s,jitter=0")
    let client = APIClient(fixture)
    _ = await fixture.register("ab/cd", size: 1)
    let mark = "\u{feff}"
    let known = #""hits":3,"renewed":0,"coalesced":3,"registered":0"#
    // PowerShell writes the byte-order mark, and `find .` the dots.
    for body in ["\(mark)ab/cd\r\n./ab/cd\r\n.//ab/cd", "\(mark){\"key\":\"./ab/cd\"}\nab/cd\nab/cd"] {
      let answer = try await client.send("POST", "/v1/caches/c/hits", body)
      #expect(answer.body.contains(known), "\(answer.body)")
    }
    let registrations = "\(mark){\"key\":\"./x\",\"size\":5,\"refs\":[\"./ab/cd\"]}"
    #expect(try await client.send("POST", "/v1/caches/c/entries", registrations).status == 200)
    #expect(try await fixture.record("./x")?.refs == ["./ab/cd"], "a registration is literal")
    #expect(try await client.send("PUT", "/v1/caches/c/entries/x", "\(mark){\"size\":6}").status == 201)
    #expect(try await fixture.record("x")?.sizeBytes == 6)
    #expect(try await client.send("POST", "/v1/caches/c/hits", "./").status == 400)
  }

  @Test("Entries can be registered, shown, listed and evicted")
  func entries() async throws {
    let fixture = try await EntryFixture("c:ttl=10s,window=1s,jitter=0")
    let client = APIClient(fixture)
    let body = #"{"size":5,"ttl":"20s","refs":["r"],"labels":{"team":"ci"}}"#
    #expect(try await client.send("PUT", "/v1/caches/c/entries/a", body).status == 201)
    #expect(try await client.send("PUT", "/v1/caches/c/entries/a", body).status == 200)
    fixture.node.advance(milliseconds: 500)
    let shown = try await client.send("GET", "/v1/caches/c/entries/a")
    #expect(
      shown.body
        == #"{"key":"a","state":"live","gen":1,"deadline":"1970-01-01T00:00:22Z","remaining":20.5,"age":0.5,"idle":0.5,"size":5,"#
        + #""registered":"1970-01-01T00:00:01Z","ttl":"20s","refs":["r"],"labels":{"team":"ci"}}"# + "\n")
    for key in ["b", "c", "d"] { #expect(try await client.send("PUT", "/v1/caches/c/entries/\(key)").status == 201) }
    #expect(try await client.send("DELETE", "/v1/caches/c/entries/d").status == 202)
    #expect(try await client.send("DELETE", "/v1/caches/c/entries/e").status == 404)
    let page = try await client.send("GET", "/v1/caches/c/entries?limit=2")
    #expect(page.body.hasSuffix(#"],"next":"b"}"# + "\n"))
    let rest = try await client.send("GET", "/v1/caches/c/entries?limit=2&after=b&state=live")
    #expect(rest.body.contains(#""key":"c""#) && !rest.body.contains(#""key":"d""#) && !rest.body.contains("next"))
    let gone = try await client.send("GET", "/v1/caches/c/entries?state=evicting")
    #expect(gone.body.contains(#""state":"evicting","gen":1,"seq":1,"why":"deleted""#))
    let cache = try await client.send("GET", "/v1/caches/c")
    #expect(cache.body.contains(#""entries":{"live":3,"evicting":1}"#))
  }

  @Test("Errors name the field with the bad input")
  func badInput() async throws {
    let client = APIClient(try await EntryFixture())
    for (body, field) in [
      (#"{"size":-1}"#, "size"), (#"{"size":\#(Int64.max)}"#, "size"), (#"{"ttl":"soon"}"#, "ttl"),
      (#"{"ttl":"1ms"}"#, "ttl"), (#"{"refs":[1]}"#, "refs"),
      (#"{"labels":{"a":1}}"#, "labels"), (#"{"sise":1}"#, "sise"),
    ] {
      let answer = try await client.send("PUT", "/v1/caches/c/entries/a", body)
      #expect(answer.status == 400 && answer.body.contains("\"field\":\"\(field)\""), "\(body) → \(answer)")
    }
    #expect(try await client.send("PUT", "/v1/caches/c/entries/a", "{").status == 400)
    #expect(try await client.send("GET", "/v1/caches/c/entries?limit=0").status == 400)
    #expect(try await client.send("GET", "/v1/caches/c/entries?state=dead").status == 400)
  }

  @Test("The API reports that the store is unavailable")
  func unavailableStore() async throws {
    let fixture = try await EntryFixture()
    fixture.node.crash(afterTransitions: 0)
    #expect(try await APIClient(fixture).send("POST", "/v1/caches/c/hit/k").status == 503)
    #expect(try await APIClient(fixture).send("GET", "/health").status == 503)
    let status = try await APIClient(fixture).send("GET", "/v1/status")
    #expect(status.status == 200 && status.body.contains("\"head\":0"))
  }

  @Test("The metrics count each hit once")
  func metrics() async throws {
    let fixture = try await EntryFixture()
    let client = APIClient(fixture)
    for _ in 0..<4 { _ = try await client.send("POST", "/v1/caches/c/hit/k") }
    _ = try await client.send("POST", "/v1/caches/c/hits", "k\nk")
    let text = try await client.send("GET", "/metrics").body
    #expect(text.contains(#"leasehold_hits_total{cache="c",hook="http",outcome="registered"} 1"#))
    #expect(text.contains(#"leasehold_hits_total{cache="c",hook="http",outcome="coalesced"} 3"#))
    #expect(text.contains(#"leasehold_hits_total{cache="c",hook="batch",outcome="coalesced"} 2"#))
    #expect(text.contains(#"leasehold_cache_entries{cache="c",state="live"} 1"#))
  }
}

import AccessLogs
import Primitives
import SidecarCore
import Testing

private let hash = String(repeating: "ab", count: 32)

/// Lines in the formats of these programs, most of them copied from real logs.
@Suite struct LogFormatTests {
  private func meaning(
    _ line: String, _ format: String = "auto", strip: Bytes = "/cache/"
  ) throws -> LineMeaning {
    HookMapping(cache: "c", format: try AccessLogFormat(format), strippedPrefixes: [strip])
      .meaning(of: Array(line.utf8)[...])
  }

  private func read(_ key: Bytes, _ size: Int64) -> LineMeaning { .report(key: key, .read(sizeBytes: size)) }
  private func hit(_ key: Bytes) -> LineMeaning { .report(key: key, .hit) }
  private func upload(_ key: Bytes, _ size: Int64? = nil) -> LineMeaning {
    .report(key: key, .register(EntryRegistration(sizeBytes: size)))
  }

  /// Checks that each line can be read under its own format and under `auto`, but not under another one.
  private func check(_ format: String, _ lines: [(String, LineMeaning)], strip: Bytes = "/cache/") throws {
    for (line, expected) in lines {
      #expect(try meaning(line, format, strip: strip) == expected, "\(format): \(line)")
      #expect(try meaning(line, "auto", strip: strip) == expected, "auto: \(line)")
    }
    for other in ["leasehold", "combined", "squid", "haproxy", "bazel-remote", "json"] where other != format {
      for (line, expected) in lines where expected != .nothing {
        #expect(try meaning(line, other, strip: strip) == .unreadable, "\(other): \(line)")
      }
    }
  }

  @Test("The recommended format of nginx is read")
  func nginx() throws {
    try check(
      "leasehold",
      [
        (#"PUT 201 1250 /cache/a b%c\xC3\xBC\x22q"#, upload("a b%cü\"q", 1_250)),
        ("GET 200 - /cache/cas/\(hash)", hit(Bytes("cas/\(hash)"))),
        ("Dec 21 05:44:18 web1 nginx: GET 200 - /cache/k", hit("k")),
        ("GET 200 - /cache/odd}", hit("odd}")),
        ("DELETE 204 - /cache/k", .report(key: "k", .evict)),
        ("GET 404 - /cache/none", .nothing), ("- 400 - -", .nothing),
        ("GET 200 - /other/k", .outside),
      ])
    #expect(try meaning("GET 200 - /http://origin/a//b/?x", strip: "/") == hit("http://origin/a//b/?x"))
    for line in ["", "GET", "GET 99 - /cache/x", "GET 200 - cache/x", "GET 200 x", "what is this"] {
      #expect(try meaning(line) == .unreadable, "\(line)")
    }
  }

  @Test("Common and combined formats are read")
  func commonFormat() throws {
    let time = "[21/Dec/2026:14:36:57 +0000]"
    let fake = #""-" "x \x22GET /cache/fake HTTP/1.1\x22 200""#
    try check(
      "combined",
      [
        // nginx
        (
          #"127.0.0.1 - - \#(time) "PUT /cache/a%20b%25c%C3%BC%22q HTTP/1.1" 201 25 "-" "curl/7.88.1""#,
          upload("a b%cü\"q")
        ),
        (#"127.0.0.1 - a [b] c \#(time) "GET /cache//k?x=1 HTTP/1.1" 200 1250 \#(fake)"#, read("k", 1_250)),
        (#"127.0.0.1 - - \#(time) "GET /cache/r\xC3\xBCaw\x22q HTTP/1.0" 206 153 "-" "-""#, hit("rüaw\"q")),
        (#"127.0.0.1 - - \#(time) "nonsense" 400 157 "-" "-""#, .nothing),
        (#"127.0.0.1 - - \#(time) "GET / HTTP/1.1" 200 157 "-" "-""#, .nothing),
        // Apache: common, vhost_combined, and with the host in quotes
        (#"127.0.0.1 - - \#(time) "GET /cache/r\xc3\xbcaw\"q HTTP/1.0" 200 236"#, read("rüaw\"q", 236)),
        (#"h:80 127.0.0.1 - - \#(time) "HEAD /cache/k HTTP/1.1" 200 400 "-" "x \"GET /fake HTTP/1.1\" 200""#, hit("k")),
        (#"127.0.0.1 - - \#(time) "h" "GET /cache/k HTTP/1.1" 304 -"#, hit("k")),
        // Varnish with a whole URL, Traefik
        (#"127.0.0.1 - - \#(time) "GET http://h:80/cache/a%20b%25c HTTP/1.1" 200 1606 "-" "-""#, read("a b%c", 1_606)),
        (
          #"::1 - - \#(time) "GET /cache/k HTTP/1.1" 200 7 "-" "-" 12 "r@docker" "http://10.0.0.2:80" 3ms"#,
          read("k", 7)
        ),
        // Envoy, and Istio with two words more
        (
          #"[2026-12-21T05:44:18.100Z] "PUT /cache/k HTTP/1.1" 201 - 4096 0 3 2 "-" "curl" "id" "h" "10.0.0.2:80""#,
          upload("k", 4_096)
        ),
        (
          #"[2026-12-21T05:44:18.100Z] "GET /cache/k HTTP/2" 200 - via_upstream - "-" 0 135 4 4 "-" "curl" "id""#,
          read("k", 135)
        ),
        (#"[2026-12-21T05:44:18.100Z] "GET /cache/k HTTP/1.1" 0 DC 0 0 3 - "-" "curl" "id" "h" "-""#, .nothing),
        // NginxProxyManager, with and without the upstream's part
        (
          #"\#(time) HIT 502, 200 200 - GET https h "/cache//k?x" [Client 10.0.0.1] [Length 1250] [Gzip -] [Sent-to x] "a" "-""#,
          read("k", 1_250)
        ),
        (#"\#(time) 201 - PUT http h "/cache/k" [Client 10.0.0.1] [Length 25] [Gzip -] "a" "-""#, upload("k")),
        (#"\#(time) - - 400 - - http  "-" [Client 10.0.0.1] [Length 157] [Gzip -] [Sent-to x] "-" "-""#, .nothing),
      ])
    #expect(try meaning(#"h - - \#(time) "GET /cache/cut-o"#) == .unreadable)
    let user = #"h - \"GET /cache/fake HTTP/1.1\" 200 \#(time) "GET /cache/k HTTP/1.1" 200 7"#
    #expect(try meaning(user) == read("k", 7), "a user's name")
    #expect(try meaning(#"h [t] said: "x" GET 200 - /cache/fake"#) == .unreadable)
    #expect(try meaning("h [info] starting: now") == .unreadable)
  }

  @Test("HAProxy's format is read")
  func haproxy() throws {
    let start = "10.0.0.9:34744 [21/Dec/2026:11:43:27.428] fe~ be/o 0/0/0/0/0"
    let common = "10.0.0.9 - - [21/Dec/2026:11:43:27 +0000]"
    let address = "/cache/" + String(repeating: "x", count: 1_010)
    try check(
      "haproxy",
      [
        (start + #" 201 197 - - ---- 1/1/0/0/0 0/0 "PUT /cache/a%20b%25c?q=1 HTTP/1.1""#, upload("a b%c")),
        (
          start + #" 200 93 - - ---- 1/1/0/0/0 0/0 "GET https://h/cache/k HTTP/2.0" 0/0000000000000000/0/0/0 "#
            + "-/TLSv1.3/TLS_AES_256_GCM_SHA384", read("k", 93)
        ),
        (
          "haproxy[77]: " + start
            + #" 200 9 - - ---- 1/1/0/0/0 0/0 {x #22GET /f HTTP/1.1#22 200} "GET /cache/k HTTP/1.1""#,
          read("k", 9)
        ),
        (start + #" 200 93 - - ---- 1/1/0/0/0 0/0 "GET /cache/a#23b#C3#BC HTTP/1.1""#, read("a", 93)),
        (start + #" 200 93 - - ---- 1/1/0/0/0 0/0 "GET /cache/a#C3#BC HTTP/1.1""#, read("aü", 93)),
        (start + #" 200 93 - - CD-- 1/1/0/0/0 0/0 "GET /cache/k HTTP/1.1""#, hit("k")),
        (start + #" 200 +93 - - ---- 1/1/0/0/0 0/0 "GET /cache/k HTTP/1.1""#, hit("k")),
        // The line is cut off after the path, or within it.
        (start + #" 200 93 - - ---- 1/1/0/0/0 0/0 "GET /cache/k?xxxxxxxxx"#, read("k", 93)),
        (start + #" 200 93 - - ---- 1/1/0/0/0 0/0 "GET /cache/k HT"#, read("k", 93)),
        (start + #" 200 93 - - ---- 1/1/0/0/0 0/0 "GET /cache/xxxxxxxx"#, .unreadable),
        (start + #" 200 93 - - ---- 1/1/0/0/0 0/0 "GET \#(address)""#, .unreadable),
        (start + #" -1 0 - - CH-- 1/1/0/0/0 0/0 "GET /cache/k HTTP/1.1""#, .nothing),
        (
          "127.0.0.1:41368 [21/Dec/2026:14:36:59.834] a a/<NOSRV> -1/-1/-1/-1/0 400 0 - - PR-- 1/1/0/0/0 0/0 "
            + #""<BADREQ>""#, .nothing
        ),
        ("10.0.0.9:34744 [21/Dec/2026:11:43:27.428] fe/1: SSL handshake failure", .nothing),
      ])
    // HAProxy also writes the common format, with its own fields after the bytes.
    let line =
      common + #" "GET /cache/k HTTP/1.1" 200 1453 "" "" 37046 328 "b" "o" "n" 0 0 0 1 1 ---- 1 1 0 0 0 0 0 "" "" "#
    for format in ["haproxy", "combined", "auto"] { #expect(try meaning(line, format) == read("k", 1_453)) }
    #expect(try meaning(common + #" "GET /cache/k HTTP/1.1" 200 1453 "-" "-""#, "haproxy") == .unreadable)
  }

  @Test("Squid's format is read")
  func squid() throws {
    let start = "1795477186.224      0 127.0.0.1"
    try check(
      "squid",
      [
        (start + " TCP_MISS/201 295 PUT http://h/cache/a%20b%25c? - FIRSTUP_PARENT/127.0.0.1 -", upload("a b%c")),
        (start + " TCP_HIT/200 1963 GET http://h/cache/k - HIER_NONE/- text/plain", read("k", 1_963)),
        (start + " TCP_HIT_ABORTED/200 963 GET http://h/cache/k - HIER_NONE/- text/plain", hit("k")),
        (start + " TCP_MISS_ABORTED/000 0 GET http://h/cache/k - FIRSTUP_PARENT/127.0.0.1 -", .nothing),
        (start + " TCP_TUNNEL/200 39 CONNECT h:443 - HIER_DIRECT/10.0.0.2 -", .nothing),
      ])
  }

  @Test("bazel-remote's format is read")
  func bazelRemote() throws {
    let blob = Bytes("cas/\(hash)")
    let result = Bytes("ac/\(hash)")
    let lines: [(String, LineMeaning)] = [
      (" GET 200       127.0.0.1 /cas/\(hash)", hit(blob)), ("HEAD 200       127.0.0.1 /cas/\(hash)", hit(blob)),
      (" GET 200 192.168.100.200 /team-a/cas/\(hash)", hit(blob)), (" PUT 200 ::1 /a/b/ac/\(hash)", upload(result)),
      (" GET 200               @ /cas/\(hash)", hit(blob)), (" GET 404       127.0.0.1 /cas/\(hash)", .nothing),
      (" GET 400       127.0.0.1 /favicon.ico", .nothing),
      ("GRPC AC GET \(hash) OK", hit(result)), ("GRPC AC GET NODEPSCHECK \(hash) OK", hit(result)),
      ("GRPC AC GET \(hash) NOT FOUND", .nothing), ("GRPC CAS HEAD \(hash) OK", hit(blob)),
      ("GRPC CAS PUT \(hash) OK", upload(blob)), ("GRPC CAS PUT \(hash) it went wrong", .nothing),
      ("GRPC BYTESTREAM READ COMPLETED team-a/blobs/\(hash)/77", read(blob, 77)),
      ("GRPC BYTESTREAM READ COMPLETED compressed-blobs/zstd/\(hash)/77", read(blob, 77)),
      ("GRPC BYTESTREAM WRITE COMPLETED: uploads/u/blobs/\(hash)/77", upload(blob, 77)),
      ("GRPC BYTESTREAM WRITE COMPLETED uploads/u/blobs/\(hash)/77/name", upload(blob, 77)),
      ("GRPC BYTESTREAM SKIPPED WRITE: uploads/u/compressed-blobs/zstd/\(hash)/77", upload(blob, 77)),
      ("GRPC BYTESTREAM SKIPPED WRITE FAILED: uploads/u/blobs/\(hash)/77 EOF", .nothing),
      ("GRPC GETTREEREQUEST \(hash) OK", hit(blob)), ("GRPC GETTREEREQUEST BLOB \(hash) ADDED OK", hit(blob)),
      ("GRPC GETCAPABILITIES", .nothing), ("S3 UPLOAD bucket \(hash) OK", .nothing),
      ("REMAP AC HASH 00\(hash) : team a => \(hash)", .report(key: Bytes("\(result)"), .renew)),
      ("HTTP GET 200 http://h/cas/\(hash)", .nothing),
    ]
    let prefixes = [
      "", "2026/12/21 00:53:50 ", "Dec 21 00:53:50 ci-1 bazel-remote[77]: ", "bazel-remote-1  | ",
      "2026-12-21T00:53:50.123456789Z stdout F 2026/12/21 00:53:50 ",
    ]
    for prefix in prefixes { try check("bazel-remote", lines.map { (prefix + $0, $1) }, strip: "/") }
    let request = " GET 200 10.0.0.1 /team-a/cas/\(hash)"
    #expect(try meaning(request, strip: "/team-a/") == hit(blob))
    #expect(try meaning(request, strip: "/cas/") == hit(Bytes(hash)))
    #expect(try meaning(request, strip: "/cache/") == .outside)
  }

  @Test("JSON lines are read")
  func json() throws {
    let headers = #""headers":{"User-Agent":["x \"GET /fake\" 200"],"Uri":["/cache/fake"],"Method":["PUT"]}"#
    try check(
      "json",
      [
        // Caddy
        (
          #"{"level":"info","ts":1.5,"msg":"handled request","request":{"remote_ip":"::1","method":"GET","uri":"/cache//a%20b?x=1",\#(headers)},"bytes_read":0,"user_id":"","duration":0.06,"size":1250,"status":200,"resp_headers":{"Server":["a"]}}"#,
          read("a b", 1_250)
        ),
        (#"{"request":{"method":"PUT","uri":"/cache/k"},"bytes_read":77,"size":0,"status":201}"#, upload("k", 77)),
        // nginx
        (
          #"{"request_method":"GET","request_uri":"/cache//a%20b%C3%BC%22?x","uri":"/cache/a bü\"","status":200,"body_bytes_sent":1250,"content_length":""}"#,
          read("a bü\"", 1_250)
        ),
        (#"{ "request": "GET /cache/a\"\u00fc\/b HTTP/1.1", "status": "200", "bytes_sent": "7" }"#, read("a\"ü/b", 7)),
        (#"{"request":"nonsense","status":"400","bytes_sent":"157"}"#, .nothing),
        (#"{"request_method":"","request_uri":"","uri":"","status":400,"body_bytes_sent":157}"#, .nothing),
        // Traefik, with a header that a client has chosen
        (
          #"{"DownstreamContentSize":7,"DownstreamStatus":200,"OriginStatus":500,"RequestMethod":"GET","RequestPath":"/cache/k","request_Method":"PUT","request_method":"GET","level":"info","msg":"","time":"t"}"#,
          read("k", 7)
        ),
        // Envoy and Istio, Google's load balancers, the Elastic Common Schema
        (#"{"method":"PUT","path":"/cache/k","response_code":201,"bytes_received":9,"bytes_sent":1}"#, upload("k", 9)),
        (
          #"{"httpRequest":{"requestMethod":"GET","requestUrl":"https://h/cache/k","status":200,"responseSize":"7"}}"#,
          read("k", 7)
        ),
        (
          #"{"http":{"request":{"method":"GET"},"response":{"status_code":200}},"url":{"path":"/cache/k","original":"/cache/k?x"}}"#,
          hit("k")
        ),
        (#"2026-12-21T05:44:18.1Z stdout F {"method":"HEAD","uri":"/cache/k","status":200}"#, hit("k")),
      ])
    for line in [
      #"{"level":"info","msg":"serving initial configuration"}"#, #"{"method":"GET","uri":"/cache/k","status":200"#,
      #"{"verb":"GET","route":"/cache/k","code":200}"#, "{}", "{", #"{"a":"#, #"{"a":[{"b":"}"#,
      #"{"method":"GET","uri":"/cache/k","status":200,}x"#,
    ] {
      #expect(try meaning(line) == .unreadable, "\(line)")
    }
  }

  @Test("Lines inside JSON records are read")
  func nested() throws {
    let line = #"10.0.0.1 - - [t] \"GET /cache/k HTTP/1.1\" 200 7 \"-\" \"a \\x22b\"\n"#
    let docker = #"{"log":"\#(line)","stream":"stdout","time":"2026-12-21T05:44:18.1Z"}"#
    for format in ["auto", "combined", "json"] { #expect(try meaning(docker, format) == read("k", 7), "\(format)") }
    #expect(try meaning(docker, "squid") == .unreadable)
    #expect(try meaning(#"{"MESSAGE":"GET 200 - /cache/k","_PID":"7"}"#, "leasehold") == hit("k"))
    #expect(
      try meaning(#"{"log":"{\"method\":\"GET\",\"uri\":\"/cache/k\",\"status\":200}\r\n","stream":"stdout"}"#)
        == hit("k"))
    // Nested records are unwrapped only up to a limit.
    var nested = "GET 200 - /cache/k"
    for depth in 1...5 {
      nested = #"{"log":"\#(nested.replacing("\\", with: "\\\\").replacing("\"", with: "\\\""))"}"#
      #expect(try meaning(nested) == (depth <= 3 ? hit("k") : .unreadable))
    }
  }

  @Test("A custom pattern is read")
  func patterns() throws {
    let own = "{_}|{status}|{method}|{size}|{uri}"
    #expect(try meaning("x y|200|GET|7|/cache//a%41?q", own) == read("aA", 7))
    #expect(try meaning("x y|201|PUT||/cache/k", own) == upload("k"))
    #expect(try meaning("x y|200|GET|7k|/cache/k", own) == .unreadable)
    #expect(try meaning("GET 200 /cache//a", "{method} {status} {path}") == hit("/a"), "a key of proxy_cache")
    let json = #"{"verb":"{method}","route":"{uri}","code":{status},{_}}"#
    #expect(try meaning(#"{"verb":"GET","route":"/cache/k","code":200,"x":1}"#, json) == hit("k"))
    #expect(try meaning(#"{"log":"GET 200 /cache/k\n"}"#, "{method} {status} {uri}") == hit("k"), "docker's")
    for (text, reason) in [
      ("nginx", "is none of auto"), ("{method} {uri}", "no {status}"), ("{status} {method}", "no {uri} or {path}"),
      ("{method}{status} {uri}", "text must separate {method} and {status}"),
      ("{method} {status} {sise} {uri}", "no field {sise}"),
    ] {
      do {
        _ = try AccessLogFormat(text)
        Issue.record("\(text) is taken")
      } catch { #expect(error.description.contains(reason), "\(error)") }
    }
  }
}

import Wire

/// Every operation of the HTTP API, in an order in which the examples can be sent one after another.
package enum APITable {
  package static let operations: [APIOperation] =
    caches + entries + hits + forecasts + insight + engine + events + service

  private static let byMethod = Dictionary(grouping: operations, by: \.method)

  static func operation(of request: HTTPRequest) -> APIOperation? {
    let segments = APIOperation.segments(of: request.path)
    let method = request.method == "HEAD" ? "GET" : request.method
    let matching = byMethod[method, default: []].filter { $0.matches(method, segments) }
    guard matching.count > 1 else { return matching.first }
    // `…/entries` is the list, unless the query has the key.
    return matching.first { $0.takesRestOfPath == (request.parameter("key64") != nil) }
  }

  private static let store: [APIOperation.Answer] = [
    .problem(500, "The store refused the request."), .problem(503, "The store does not answer; try again."),
    .problem(507, "The store is over its space quota."),
  ]
  private static let noCache = APIOperation.Answer.problem(404, "No such cache, or no such item in it.")
  private static let bad = APIOperation.Answer.problem(400, "The request is not valid; `field` names the wrong part.")
  private static let longKey = APIOperation.Answer.problem(414, "The key has more than 1,024 bytes.")
  private static let keyed =
    store + [
      .problem(
        421, "The key belongs to another node's share of the cache, and this sidecar does not know that node's address."
      )
    ]

  private static let caches: [APIOperation] = [
    APIOperation(
      "GET", "/v1/caches", "All caches: policies and totals.", [.json(200, "The caches.", "Caches")],
      examples: [.init(target: "/v1/caches", body: "", status: 200)]),
    APIOperation(
      "GET", "/v1/caches/{cache}", "One cache: its policy and totals.",
      [.json(200, "The cache.", "Cache"), noCache],
      examples: [.init(target: "/v1/caches/c", body: "", status: 200)]),
    APIOperation(
      "PUT", "/v1/caches/{cache}",
      """
      Overrides settings of the cache's configured policy. The overrides are stored, and apply on all sidecars. \
      An empty object, `{}`, removes all overrides.
      """,
      query: [
        ("apply", "With `now`, a shorter TTL also applies to existing entries, measured from each entry's last use.")
      ],
      jsonBody: "Policy", [.json(200, "The cache with its new policy.", "Cache"), bad, noCache] + keyed,
      examples: [
        .init(target: "/v1/caches/c", body: #"{"ttl":"1h","rules":[{"prefix":"tmp/","ttl":"10m"}]}"#, status: 200),
        .init(target: "/v1/caches/c", body: #"{"ttl":"soon"}"#, status: 400),
        .init(target: "/v1/caches/c", body: "{}", status: 200),
        .init(target: "/v1/caches/c?apply=now", body: "{}", status: 200),
      ]),
    APIOperation(
      "POST", "/v1/caches/{cache}/preview", "What a PUT of this policy with apply=now would do. Nothing is changed.",
      jsonBody: "Policy",
      [
        .json(
          200,
          "The entries that would get a shorter TTL, expire immediately, or be evicted for a changed limit on space.",
          "TTLEffect"),
        bad, noCache,
      ]
        + store,
      examples: [.init(target: "/v1/caches/c/preview", body: #"{"ttl":"1m"}"#, status: 200)]),
    APIOperation(
      "GET", "/v1/caches/{cache}/pins", "The cache's pins.", [.json(200, "The pins.", "Pins"), noCache],
      examples: [.init(target: "/v1/caches/c/pins", body: "", status: 200)]),
    APIOperation(
      "PUT", "/v1/caches/{cache}/pins/{pin}", "Pins a key or a prefix. Pinned entries do not expire.",
      query: [("key64", "The key in base64."), ("prefix64", "The prefix in base64.")],
      [
        .json(201, "Pinned.", "Pin"), .json(200, "The key or prefix was already pinned.", "Pin"), bad, noCache, longKey,
        .problem(409, "The cache already has the maximum number of pins."),
      ] + keyed,
      examples: [
        .init(target: "/v1/caches/c/pins/release/*", body: "", status: 201),
        .init(target: "/v1/caches/c/pins/release/*", body: "", status: 200),
        .init(target: "/v1/caches/c/pins/?key64=_w", body: "", status: 201),
      ]),
    APIOperation(
      "DELETE", "/v1/caches/{cache}/pins/{pin}",
      "Removes a pin, so that the entries that it protected can expire again.",
      query: [("key64", "The key in base64."), ("prefix64", "The prefix in base64.")],
      [.empty(204, "Removed."), bad, noCache, longKey] + keyed,
      examples: [
        .init(target: "/v1/caches/c/pins/release/*", body: "", status: 204),
        .init(target: "/v1/caches/c/pins/release/*", body: "", status: 404),
      ]),
  ]

  private static let entries: [APIOperation] = [
    APIOperation(
      "PUT", "/v1/caches/{cache}/entries/{key}",
      "Registers an entry. If the entry is already registered, the request counts as a hit.",
      query: [("key64", "The key in base64.")], jsonBody: "Registration",
      [
        .json(201, "Registered.", "Outcome"),
        .json(
          200, "The entry was already registered. It has been renewed or updated, or its eviction has been cancelled.",
          "Outcome"), bad,
        noCache, .problem(413, "Too many refs or labels."), longKey,
      ] + keyed,
      examples: [
        .init(target: "/v1/caches/c/entries/cas/ab", body: #"{"size":4096,"labels":{"job":"x"}}"#, status: 201),
        .init(target: "/v1/caches/c/entries/ac/1", body: #"{"size":90,"ttl":"7d","refs":["cas/ab"]}"#, status: 201),
        .init(target: "/v1/caches/c/entries/ac/1", body: "", status: 200),
        .init(target: "/v1/caches/c/entries/ac/1", body: #"{"size":-1}"#, status: 400),
      ]),
    APIOperation(
      "GET", "/v1/caches/{cache}/entries/{key}", "One entry.", query: [("key64", "The key in base64.")],
      [.json(200, "The entry.", "Entry"), bad, noCache, longKey] + keyed,
      examples: [
        .init(target: "/v1/caches/c/entries/ac/1", body: "", status: 200),
        .init(target: "/v1/caches/c/entries/never", body: "", status: 404),
      ]),
    APIOperation(
      "POST", "/v1/caches/{cache}/entries",
      """
      Registers many entries: a JSON array of objects, or one object per line. `idle` is the number of seconds \
      since the entry's last use. A line with `idle` does not renew an entry that is already registered, but replaces \
      its size, unless that was reported within those seconds.
      """,
      query: [
        (
          "list",
          """
          Without a body: `begin` before a server registers all its blobs with `idle`, `end` after the last one, or \
          `none` if it cannot. After a restore, the entries that the first such list lacks stop counting.
          """
        )
      ],
      jsonBody: "HitList", body: ("application/x-ndjson", "Hit"),
      [
        .json(200, "All lines are processed.", "Registrations"), bad, noCache, .problem(413, "Too many lines or refs."),
        longKey,
      ]
        + keyed,
      examples: [
        .init(
          target: "/v1/caches/c/entries", body: "{\"key\":\"cas/cd\",\"size\":10,\"idle\":3600}\n{\"key\":\"ac/2\"}\n",
          status: 200),
        .init(target: "/v1/caches/c/entries", body: "cas/cd", status: 400),
      ]),
    APIOperation(
      "GET", "/v1/caches/{cache}/entries", "A page of entries in the order of their keys.",
      query: [
        ("state", "List only the entries in this state: `live` or `evicting`."),
        ("prefix", "List only the keys that begin with this prefix."),
        ("label", "List only the entries with this label, given as NAME or NAME=VALUE. The parameter may be repeated."),
        ("after", "List only the keys that sort after this key."), ("after64", "Like `after`, with the key in base64."),
        ("limit", "Maximum number of items on the page, from 1 to 1,000. The default is 100."),
      ],
      [
        .json(
          200,
          """
          One page of entries. To get the next page, pass the value of `next` as `after`. The last page has no \
          `next`.
          """, "Page"),
        bad, noCache,
      ] + store,
      examples: [
        .init(target: "/v1/caches/c/entries?state=live&label=job%3Dx", body: "", status: 200),
        .init(target: "/v1/caches/c/entries?limit=0", body: "", status: 400),
      ]),
    APIOperation(
      "DELETE", "/v1/caches/{cache}/entries/{key}", "Evicts an entry now, together with the entries that refer to it.",
      query: [("key64", "The key in base64.")],
      [
        .json(202, "The eviction has been accepted. Subscribers delete the entry afterwards.", "Outcome"), bad, noCache,
        longKey,
      ] + keyed,
      examples: [.init(target: "/v1/caches/c/entries/cas/ab", body: "", status: 202)]),
  ]

  private static let hits: [APIOperation] = [
    APIOperation(
      "POST", "/v1/caches/{cache}/hit/{key}", "Reports one hit.", query: [("key64", "The key in base64.")],
      [
        .empty(204, "The entry is live, and its renewal has been stored durably."),
        .json(
          201, "The key was unknown and has been registered, because the policy has `register: on-hit`.", "Outcome"),
        bad,
        noCache, .problem(410, "The entry is being evicted and this can no longer be stopped."), longKey,
      ] + keyed,
      examples: [
        .init(target: "/v1/caches/c/hit/new", body: "", status: 201),
        .init(target: "/v1/caches/c/hit/new", body: "", status: 204),
        .init(target: "/v1/caches/c/hit/ac/1", body: "", status: 410),
      ]),
    APIOperation(
      "POST", "/v1/caches/{cache}/hits",
      """
      Reports many hits: one key or JSON object per line, or a JSON array of keys and objects. A request may \
      have at most 100,000 hits and 8 MiB.
      """,
      jsonBody: "HitList", body: ("application/x-ndjson", "Hit"),
      [
        .json(200, "The numbers of hits, by outcome.", "Hits"), bad, noCache,
        .problem(413, "More than 100,000 lines, or too many refs or labels."), longKey,
      ] + keyed,
      examples: [
        .init(target: "/v1/caches/c/hits", body: "new\n{\"key\":\"other\",\"refs\":[\"new\"]}\n", status: 200)
      ]),
    APIOperation(
      "POST", "/v1/caches/{cache}/log",
      "Reports uses by sending lines of the cache's access log, or records of MinIO's audit webhook.",
      body: ("text/plain", "Text"),
      [.json(200, "The numbers of lines, by what they mean for the cache.", "LogLines"), noCache]
        + [.problem(415, "The body is compressed.")] + store,
      examples: [.init(target: "/v1/caches/c/log", body: "GET 200 - /new\n", status: 200)]),
  ]

  private static let forecasts: [APIOperation] = [
    APIOperation(
      "GET", "/v1/caches/{cache}/dry-run",
      """
      Lists the entries that are being evicted, and the entries that would be evicted by a given time if nothing \
      were used until then.
      """,
      query: [
        (
          "at",
          """
          The time to look ahead to: relative, such as +1d, or absolute, such as 2026-11-15T16:30:00Z. The default \
          is now.
          """
        ),
        ("limit", "Maximum number of entries to list, from 1 to 100,000. The default is 1,000."),
      ],
      [.lines("A summary, then one entry per line, earliest deadline first.", "DryRunLine"), bad, noCache] + store,
      examples: [
        .init(target: "/v1/caches/c/dry-run?at=%2B1d", body: "", status: 200),
        .init(target: "/v1/caches/c/dry-run?at=soon", body: "", status: 400),
      ]),
    APIOperation(
      "GET", "/v1/caches/{cache}/horizon", "A histogram of the times at which the entries expire. It spans one TTL.",
      query: [("buckets", "Number of bins in the histogram, from 1 to 1,000. The default is 24.")],
      [.json(200, "The histogram. Times are in seconds from now.", "Horizon"), bad, noCache] + store,
      examples: [.init(target: "/v1/caches/c/horizon?buckets=7", body: "", status: 200)]),
  ]
}

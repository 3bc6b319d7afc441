import HostSupport
import SidecarCore

extension APITable {
  private static let noCache = APIOperation.Answer.problem(404, "No such cache, or no such item in it.")
  private static let bad = APIOperation.Answer.problem(400, "The request is not valid; `field` names the wrong part.")
  private static let silent = APIOperation.Answer.problem(503, "The store does not answer; try again.")

  /// What happens to a cache, for pages that ask every few seconds.
  static let insight: [APIOperation] = [
    APIOperation(
      "GET", "/v1/caches/{cache}/future",
      """
      How many entries and bytes will expire at what time if nothing is used, and the next 100 entries to \
      expire. The request does not read from the store.
      """,
      query: [
        (
          "zone",
          """
          The time zone, in minutes east of UTC. Bins that cover days then begin at local midnight; `start` in the \
          answer says when the first bin begins.
          """
        )
      ],
      [.json(200, "The numbers of entries and bytes. Times are in seconds from now.", "Future"), noCache],
      examples: [.init(target: "/v1/caches/c/future", body: "", status: 200)]),
    APIOperation(
      "GET", "/v1/caches/{cache}/disk",
      """
      What the cache's folder or container engine holds on its disk: `parts` by kind, the 100 least recently used things \
      that a limit can take (`next`), and the 100 largest that cannot be deleted now (`kept`). The answer has only `cache` unless \
      this process keeps the folder or the engine, and its janitor answers within five seconds.
      """,
      [
        .json(200, "Sizes are in bytes, and `idle` is in seconds. `floor` is the minimum free space.", "DiskAccount"),
        noCache,
      ],
      examples: [.init(target: "/v1/caches/c/disk", body: "", status: 200)]),
    APIOperation(
      "GET", "/v1/caches/{cache}/advice",
      """
      Advice on which TTL and size limit fit the cache. It includes the hits, the evictions and the requests for \
      evicted entries, grouped by the time since the entry's last use.
      """,
      [.json(200, "The advice and its figures.", "Advice"), noCache],
      examples: [.init(target: "/v1/caches/c/advice", body: "", status: 200)]),
    APIOperation(
      "GET", "/v1/caches/{cache}/history",
      "Size, freed space, and the hits and misses in the access log, for each of the last 91 days.",
      [.json(200, "One record for each day (in UTC) on which the sidecar ran, oldest first.", "History"), noCache],
      examples: [.init(target: "/v1/caches/c/history", body: "", status: 200)]),
    APIOperation(
      "GET", "/v1/caches/{cache}/why/{key}",
      "The history of one entry. It remains available for some time after the entry has been deleted.",
      query: [
        ("key64", "The key in base64."),
        ("guess", "With `true`, the key may also be a URL or a digest from a build log. The answer has the real key."),
      ],
      [
        .json(200, "The entry's history. `state` is `unknown` if nothing is recorded for the key.", "Story"), bad,
        noCache,
        .problem(414, "The key has more than 1,024 bytes."), .problem(500, "The store refused the request."), silent,
        .problem(
          421,
          "The key belongs to another node's share of the cache, and this sidecar does not know that node's address."),
      ],
      examples: [
        .init(target: "/v1/caches/c/why/cas/ab", body: "", status: 200),
        .init(target: "/v1/caches/c/why/?key64=_w", body: "", status: 200),
      ]),
    APIOperation(
      "GET", "/v1/caches/{cache}/gone", "The evictions in this sidecar's history, newest first.",
      query: [
        ("prefix", "Only keys that start with this."), ("limit", "At most this many entries (default: 100)."),
        ("before", "The `next` of the page before."),
      ],
      [.json(200, "One page.", "GonePage"), bad, noCache, .problem(500, "The store refused the request."), silent],
      examples: [.init(target: "/v1/caches/c/gone?prefix=cas/&limit=10", body: "", status: 200)]),
    APIOperation(
      "GET", "/v1/deliveries", "The events that each subscriber has not acknowledged yet, and the last 100 evictions.",
      query: [("cache", "Only the evictions of this cache.")],
      [.json(200, "The subscribers and evictions.", "Deliveries"), noCache, silent],
      examples: [
        .init(target: "/v1/deliveries", body: "", status: 200),
        .init(target: "/v1/deliveries?cache=c", body: "", status: 200),
      ]),
    APIOperation(
      "GET", "/v1/store",
      """
      The members, size, leases and alarms of the store, if it runs in this process. For an external store, only \
      whether the store answers.
      """,
      [.json(200, "The state of the store.", "Store")],
      examples: [.init(target: "/v1/store", body: "", status: 200)]),
  ]
}

extension APISchemas {
  static let insight: [(name: String, schema: String)] = [
    ("Amount", object("entries:i bytes:i")),
    ("Prefix", object("prefix:s? prefix64:s? entries:i bytes:i bins:[Amount")),
    ("SizeBytes", object("high:i low:i hard:i min_age:n")),
    ("Disk", object("subscriber:s disk:s id:s free:i total:i floor:i?")),
    ("NextEntry", object("key:s? key64:s? size:i idle:n remaining:n")),
    (
      "Future",
      object(
        "cache:s time:s start:s? state:counting|counted counted:s? ttl:n live:Amount evicting:Amount pinned:Amount width:n "
          + "bins:[Bucket later:Amount prefixes:[Prefix other:Prefix size:SizeBytes? disks:[Disk next:[NextEntry")
    ),
    ("DiskSpace", object("id:s free:i total:i floor:i?")),
    ("DiskPart", object("kind:\(words(DiskAccount.Kind.allCases.map(\.rawValue))) size:i")),
    ("DiskCandidate", object("key:s? key64:s? name:s? size:i idle:n")),
    ("DiskKept", object("key:s? key64:s? name:s? size:i? why:s")),
    ("DiskAccount", object("cache:s root:s? disk:DiskSpace? parts:[DiskPart? next:[DiskCandidate? kept:[DiskKept?")),
    (
      "Option",
      object(
        "ttl:n size:i? misses:i misses_change:n hits:i hits_change:n bytes:i bytes_change:i peak_bytes:i entries:i "
          + "entries_change:i peak_entries:i")
    ),
    ("Ages", object("to:i? hits:i hit_bytes:i evictions:i evicted_bytes:i regrets:i regret_bytes:i")),
    (
      "Advice",
      object(
        "cache:s time:s since:s ttl:n text:s verdict:longer|shorter|right|size|unknown size:i? enough_size:i? "
          + "measured_since:s? options:[Option sizes:[Option ages:[Ages")
    ),
    ("Day", object("from:s live:Amount freed:Amount hits:i misses:i")),
    ("History", object("cache:s time:s ttl:n days:[Day")),
    ("Report", object("time:s by:\(words(Reporter.allCases.map(\.name)))?")),
    (
      "Departure",
      object("time:s why:\(reasons) idle:n? seq:i by:caller|program? caller:s? limit:high|free|free-inodes?")
    ),
    ("Gone", object("key:s? key64:s? state:live|evicting|gone size:i because:s went:Departure")),
    ("GonePage", object("cache:s entries:[Gone next:s? memory:Memory?")),
    ("Acknowledged", object("subscriber:s time:s")),
    ("Memory", object("since:s")),
    (
      "Story",
      object(
        "cache:s key:s? key64:s? state:live|evicting|gone|unknown text:[s gen:i? size:i? registered:Report? hit:Report? "
          + "went:Departure? acknowledged:[Acknowledged referrers:[s again:Report? memory:Memory")
    ),
    ("Owed", object("seq:i cache:s key:s? key64:s? time:s? age:n? tries:i? why:s?")),
    (
      "Debtor",
      object(
        "name:s connected:b paused:b lag:i waiting:i? waiting_events:i? complete:b? unacked:i parked:i redelivered:i "
          + "oldest:Owed? parked_events:[Owed")
    ),
    ("Eviction", object("seq:i cache:s key:s? key64:s? time:s why:\(reasons) size:i idle:n gen:i cancelled:b?")),
    ("Deliveries", object("time:s head:i subscribers:[Debtor evictions:[Eviction")),
    ("Member", object("id:s name:s leader:b learner:b self:b lag:i? heard:n?")),
    ("LeaseBin", object("from:n to:n leases:i")),
    ("Alarm", object("kind:NOSPACE|CORRUPT member:s")),
    (
      "Store",
      object(
        "time:s inside:b answers:b took:n members:[Member? term:i? revision:i? bytes:i? quota:i? alarms:[Alarm? "
          + "leases:i? leases_due:[LeaseBin?")
    ),
  ]
}

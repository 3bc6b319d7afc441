import InsightCore
import SidecarCore
import TextFormats

/// The types of bodies, as JSON Schema. An object may have more members than are named here.
enum APISchemas {
  private static let janitorReport =
    "cache:s root:s layout:s found:i absent:i waiting:i fits:b? hidden:i? undeletable:i? keeps_space:b? "
    + "above_hard:b? server:b? disk:s? free:i? total:i? trash:i? unreleased:i? stalled:b? "
    + "free_inodes:i? total_inodes:i? trash_inodes:i? entry_inodes:i?"

  private static let types: [(name: String, schema: String)] = [
    ("Problem", object("type:s title:s status:i detail:s field:s? refused:[RefusedLine?")),
    ("RefusedLine", object("line:i detail:s")),
    (
      "Entry",
      object(
        "key:s? key64:s? state:live|evicting gen:i deadline:s? remaining:n? age:n? pinned:b? held:b? idle:n? seq:i? "
          + "why:\(reasons)? acknowledged:b? size:i registered:s ttl:s refs:[s labels:m")
    ),
    ("Page", object("entries:[Entry next:s? next64:s?")),
    ("Outcome", object("outcome:registered|renewed|coalesced|updated|known|revived|evicting|evicted")),
    ("Registration", object("size:i? ttl:s? refs:[s? labels:m? idle:n? written:n?")),
    ("Hit", object("key:s? key64:s? size:i? ttl:s? refs:[s? labels:m? idle:n? written:n?")),
    ("HitList", schema("[Hit")),
    ("Registrations", object("entries:i registered:i known:i evicting:i")),
    ("Hits", object("hits:i renewed:i coalesced:i registered:i unknown:[s evicting:[s warnings:[s?")),
    ("LogLines", object("reports:i outside:i unreadable:i")),
    ("Pin", object("key:s? key64:s? prefix:s? prefix64:s?")),
    ("Pins", object("pins:[Pin")),
    ("Rule", object("prefix:s ttl:s? pin:b?")),
    ("SizeMarks", object("high:s? low:s? hard:s? free:s? free-inodes:s? min-age:s?")),
    (
      "Policy",
      object(
        "ttl:s? window:s? jitter:s? register:on-hit|explicit? refs:renew|keep|bazel|nix? rules:[Rule? size:SizeMarks? "
          + "emit-rate:i? unclaimed-after:s? scope:group|node? subscribers:[s? when-deaf:keep|evict? silence:s? late:s? "
          + "max-silence:s? memory:s? share:s?")
    ),
    ("Counts", object("live:i evicting:i")),
    (
      "Cache",
      object(
        "cache:s applied:TTLEffect? policy:Policy overrides:m pins:i entries:Counts bytes:Counts exact:b without_size:i window_keys:i "
          + "counted:b folder:m? janitors:[Janitor hearing:Hearing")
    ),
    ("Janitor", object("subscriber:s told:n " + janitorReport)),
    ("Fault", object("source:s reason:s remedy:s")),
    ("Quiet", object("since:s entries:i bytes:i first_loss:s empty:s setting:s")),
    ("Hearing", object("state:\(hearings) faults:[Fault quiet:Quiet?")),
    ("Caches", object("caches:[Cache")),
    (
      "DryRunLine",
      object(
        "cache:s? at:s? entries:i? bytes:i? evicting:Amount? shown:i? key:s? key64:s? size:i? deadline:s? remaining:n? "
          + "why:\(reasons)? state:live|evicting?")
    ),
    ("Bucket", object("from:n? to:n? entries:i bytes:i")),
    ("Horizon", object("cache:s buckets:[Bucket beyond:Bucket pinned:Bucket")),
    ("Remark", object("by:s? note:s?")),
    ("Asker", object("asker:s")),
    ("Cancelled", object("id:s seq:i")),
    ("Pipeline", object("id:s cancelled:b time:s? by:s? note:s?")),
    ("PipelineWaiters", object("id:s cancelled:b jobs:i confirmations:i complete:b engines:[s?")),
    ("Pipelines", object("pipelines:[Pipeline next:s?")),
    ("Opening", object("timeout:s pipeline:s? note:s? asker:s?")),
    (
      "Confirmation",
      object(
        "id:s state:open|approved|rejected|timed-out timeout:s opened:s opening:i? pipeline:s? remaining:n? ended:s? "
          + "by:s? note:s? question:s? comment:s? caller:s? warnings:[s?")
    ),
    ("Confirmations", object("confirmations:[Confirmation next:s?")),
    ("Subscriber", object("name:s connected:b paused:b head:i acked:i unacked:i parked:i redelivered:i")),
    ("Subscribers", object("subscribers:[Subscriber")),
    ("Journal", object("epoch:s first:i head:i")),
    ("Status", object("journal:Journal evictor:b backlog:i caches:[Cache")),
    ("Instance", object("address:s metadata:m? ttl:s?")),
    ("ListedInstance", object("service:s id:s address:s metadata:m")),
    ("Instances", object("instances:[ListedInstance")),
    ("Candidacy", object("ttl:s value:s?")),
    ("Candidate", object("candidate:s token:i")),
    ("Lock", object("name:s token:i revision:i key:s? value:s? waiting:i?")),
    ("Locks", object("locks:[Lock complete:b")),
    ("Node", object("name:s address:s state:up|late|down in_state:n last_beat:n beat:n metadata:m")),
    ("Cluster", object("stale:b nodes:[Node attached:[Attached")),
    (
      "Lines",
      object(
        "reports:i nothing:i elsewhere:i? outside:i unreadable:i latest_key:s? outside_example:s? unreadable_example:s?"
      )
    ),
    ("Hook", object("kind:log|socket|folder source:s machine:s? prefix:s lines:Lines heard:n? fault:Fault?")),
    (
      "Consumer",
      object(
        "name:s connected:b elsewhere:b sidecar:s? expires:b? required:b? caught_up:b? owed_for:n? parked:i told:n? "
          + "janitor:JanitorReport? disk_verdict:DiskVerdict? callback:CallbackFacts? callback_age:n? events:WaitingEvents?"
      )
    ),
    (
      "CallbackFacts",
      object(
        "socket:s calls:CallbackProblem? listing:CallbackProblem? disk:CallbackProblem? remarks:[CallbackProblem? "
          + "tallies:[CallTally? failures:[FailedCall?")
    ),
    ("CallbackProblem", object("code:s? reason:s remedy:s")),
    ("DiskVerdict", object("short:b below_hard_mark:b company:[s")),
    ("CallTally", object("kind:s status:s count:i milliseconds:i")),
    ("FailedCall", object("seq:i tries:i reason:s")),
    ("WaitingEvents", object("cancels:i confirmations:i oldest:s? complete:b")),
    ("WaitingCallback", object("name:s callback:CallbackFacts")),
    ("JanitorReport", object(janitorReport)),
    (
      "CacheFacts",
      object(
        "cache:s state:\(hearings) deaf_sidecars:[s gone_sidecars:[s ttl:n silence:n? keeps_when_deaf:b counted:b live:i hooks:[Hook "
          + "told:n? heard:n? unreported:i? subscribers:[Consumer owed:i owed_for:n? free_space:s? high:i? bytes:i kept:Amount? behind_at:i? without_size:i has_emit_rate:b "
          + "ages:AgeFacts? actions:ActionFacts? folders:[FolderFacts keeps_without_file:b? temporary_roots:b? settings:m "
          + "hidden_settings:m? warnings:[s? lacking_members:[s disagreements:[Disagreement waiting_callbacks:[WaitingCallback?"
      )
    ),
    (
      "FolderFacts",
      object(
        "root:s adopts:b dry_run:b directories:b compared:s? entries:i bytes:i known:i absent:i unreadable:i kept_by_times:i "
          + "swept:s? swept_files:i unfinished:i? place:s? accounts_for_space:b? process:s? settings:m notices:[FolderNotice"
      )
    ),
    ("FolderNotice", object("mark:s text:s remedy:s")),
    ("AgeFacts", object("longest_idle:n? missing:n overdue:Amount older_ttl:Amount longest_older_ttl:n pinned:Amount")),
    ("SpaceFacts", object("used:i quota:i alarm:b refused:i")),
    (
      "TTLEffect",
      object(
        "shortened:Amount due:Amount longest_remaining:n? over_limit:Amount? lost_pins:[s? unpinned:Amount? lost_size:[s?"
      )
    ),
    ("ActionFacts", object("refs:bazel|nix? place:s? unread:i reason:s?")),
    ("Certificate", object("file:s use:s machine:s? begins:s? ends:s? reason:s?")),
    ("RevocationList", object("file:s use:s machine:s? strict:b signed:s? ends:s? entries:i? reason:s?")),
    ("RefusedClient", object("name:s reason:expired|revoked|early begins:s ends:s")),
    (
      "Attached",
      object(
        "name:s member:s role:s? temporary:b process:s? version:s? refused_reload:s? config_difference:ConfigDifference?"
      )
    ),
    ("Disagreement", object("setting:s values:m")),
    ("ConfigDifference", object("text:s remedy:s")),
    (
      "MemberState",
      object("refused_reload:s? config_difference:ConfigDifference? disk_full:b disks:[DataDisk? clock_ahead:n?")
    ),
    ("DataDisk", object("folder:s free:i total:i")),
    ("ListenerFacts", object("count:i connected_here:i far_behind:i slowest:s?")),
    (
      "MemberFacts",
      object(
        "name:s learner:b lag:i? linked:b? test_write:applied|stored|hangs|unconfirmed? reason:s? alarms:[s sidecar:MemberState?"
      )
    ),
    (
      "StoreFacts",
      object(
        "answers:b took:n reason:s? space:SpaceFacts? open_urls:s? disk_full:b? disks:[DataDisk? refused_write:s? "
          + "api_is_wider:b? memory_limit:i?")
    ),
    (
      "Checkup",
      object(
        "time:n running:n clock_shift:n events:s store:StoreFacts caches:[CacheFacts certificates:[Certificate "
          + "stray_lines:Lines short_queue:i? image:b? refused_reload:s? config_difference:ConfigDifference? members:[MemberFacts listeners:ListenerFacts? engine_callbacks:[Consumer? name:s? "
          + "attached:[Attached shared_names:m? old_releases:m? foreign_keys:[s? lost_sockets:[s? revocation_lists:[RevocationList refused_clients:[RefusedClient"
      )
    ),
    (
      "Finding",
      object(
        "mark:well|note|fault kind:\(words(Finding.Kind.allCases.map(\.rawValue)))? cache:s? "
          + "topic:\(words(Finding.Topic.allCases.map(\.rawValue))) text:s remedy:s? subscriber:s?")
    ),
    ("Findings", object("well:b findings:[Finding")),
    ("Health", object("health:true|false reason:s")),
    ("Document", object("openapi:s")),
    ("Text", #"{"type":"string"}"#),
  ]

  static let reasons = words(EvictionReason.allCases.map(\.label))
  private static let hearings = words(CacheHearing.State.allCases.map(\.rawValue))

  /// The type of a text that is one of these words.
  static func words(_ words: [String]) -> String { words.joined(separator: "|") + "|" }

  /// Parses members of the form `name:type`, with `?` after those that may be absent. Types are s (text), i (whole
  /// number), n (number), b (flag), m (object of texts), `[t` (array of t), `a|b` (one of these words) and
  /// the names of schemas.
  static func object(_ members: String) -> String {
    var properties: [String] = []
    var required: [String] = []
    for member in members.split(separator: " ") {
      let sides = member.split(separator: ":", maxSplits: 1)
      var type = sides[1]
      if type.last == "?" { type = type.dropLast() } else { required.append("\"\(sides[0])\"") }
      properties.append("\"\(sides[0])\":\(schema(type))")
    }
    return #"{"type":"object","properties":{"# + properties.joined(separator: ",") + #"},"required":["#
      + required.joined(separator: ",") + "]}"
  }

  static func schema(_ type: Substring) -> String {
    switch type {
    case "s": #"{"type":"string"}"#
    case "i": #"{"type":"integer","format":"int64"}"#
    case "n": #"{"type":"number","format":"double"}"#
    case "b": #"{"type":"boolean"}"#
    case "m": #"{"type":"object","additionalProperties":{"type":"string"}}"#
    case _ where type.hasPrefix("["): #"{"type":"array","items":"# + schema(type.dropFirst()) + "}"
    case _ where type.contains("|"):
      #"{"type":"string","enum":["# + type.split(separator: "|").map { "\"\($0)\"" }.joined(separator: ",") + "]}"
    default: ##"{"$ref":"#/components/schemas/\##(type)"}"##
    }
  }

  static let all: JSONValue = .object((types + insight + messages).map { JSONMember($0.name, parsed($0.schema)) })

  static func parsed(_ text: String) -> JSONValue {
    do { return try JSONValue(parsing: text.utf8) } catch { preconditionFailure("\(text) is not JSON: \(error)") }
  }

  static func fieldNames(of schema: String) -> [String] {
    guard case .object(let fields)? = all[schema]?["properties"] else { preconditionFailure("\(schema) has no fields") }
    return fields.map(\.name)
  }
}

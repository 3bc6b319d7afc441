import DeliveryCore

/// The messages of the event stream, which are the same on the socket and over HTTP.
extension APISchemas {
  static let messages: [(name: String, schema: String)] =
    [("Message", message)] + kinds.map { ($0.name, object("t:\(words([$0.word])) \($0.members)")) } + [
      ("EvictItem", object(eviction)), ("StaleEvent", object("seq:i gen:i?")), ("Key", object("key:s? key64:s?")),
    ] + documents

  /// Polls and acknowledgements as single JSON documents. Generators handle one flat type far better than a choice.
  private static let documents: [(name: String, schema: String)] = [
    ("Events", object("events:[Event warnings:[s?")),
    ("Event", merging { !["hello", "hb", "ok", "err"].contains($0) }),
    ("Replies", schema("[Reply")),
    (
      "Reply",
      object("op:ack|nak|wip|keep|term|kick|stat seq:i? seqs:[i? to:i? gone:b? after:s? ttl:s? why:s? disk:ServerDisk?")
    ),
    ("ServerDisk", object("cache:s root:s? free:i total:i deleted:i? free_inodes:i? total_inodes:i?")),
    ("Answers", object("answers:[Answer warnings:[s?")),
    ("Answer", merging(["ok", "err"].contains)),
  ]

  /// An object that may have the fields of each chosen kind of message.
  private static func merging(_ isChosen: (_ word: String) -> Bool) -> String {
    var names: Set<Substring> = []
    let members = kinds.filter { isChosen($0.word) }.flatMap { $0.members.split(separator: " ") }
    let distinct = members.filter { names.insert($0.prefix { $0 != ":" }).inserted }
    return object("t:s " + distinct.map { $0.hasSuffix("?") ? $0 : $0 + "?" }.joined(separator: " "))
  }

  private static let eviction =
    "seq:i cache:s key:s? key64:s? gen:i why:\(reasons) size:i idle:i registered:s used:s try:i gone:b?"

  private static let outcome = "time:s? opening:i? pipeline:s?"

  private static let kinds: [(name: String, word: String, members: String)] = [
    ("HelloMessage", "hello", "v:i node:s epoch:s first:i head:i acked:i caps:[s warnings:[s?"),
    ("EvictMessage", "evict", eviction),
    ("EvictBatchMessage", "evict", "items:[EvictItem"),
    ("CancelMessage", "cancel", "seq:i of:i cache:s key:s? key64:s? gen:i why:\(reasons)? used:s?"),
    ("PipelineCancelMessage", "pipeline-cancel", "seq:i id:s by:s note:s time:s?"),
    ("ConfirmTimeoutMessage", "confirm-timeout", "seq:i id:s after:s \(outcome)"),
    ("ConfirmResolvedMessage", "confirm-resolved", "seq:i id:s decision:approved|rejected by:s note:s \(outcome)"),
    ("ServiceMessage", "service", "seq:i name:s id:s event:up|down time:s?"),
    ("HeartbeatMessage", "hb", "head:i acked:i"),
    ("GapMessage", "gap", "first:i"),
    (
      "OkMessage", "ok",
      "op:ack|nak|wip|keep|term|kick|pause|resume|stat|unsub acked:i? seq:i? after:s? events:i? name:s? head:i? lag:i? "
        + "unacked:i? parked:i? redelivered:i? paused:b? floor:i? live:[Key? warnings:[s?"
    ),
    (
      "ErrorMessage", "err",
      "code:\(words(EventErrorCode.allCases.map(\.rawValue))) msg:s seq:i? gen:i? items:[StaleEvent?"
    ),
  ]

  /// What all messages have, and the choice among their kinds.
  private static var message: String {
    let choices = kinds.map { ##"{"$ref":"#/components/schemas/\##($0.name)"}"## }.joined(separator: ",")
    return object("t:s seq:i?").dropLast() + #","oneOf":[\#(choices)]}"#
  }
}

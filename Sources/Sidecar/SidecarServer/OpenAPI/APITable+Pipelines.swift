extension APITable {
  private static let store: [APIOperation.Answer] = [
    .problem(500, "The store refused the request."), .problem(503, "The store does not answer; try again."),
    .problem(507, "The store is over its space quota."),
  ]
  private static let bad = APIOperation.Answer.problem(400, "The request is not valid; `field` names the wrong part.")
  private static let unknown = APIOperation.Answer.problem(404, "No such ID.")
  private static let ended = APIOperation.Answer.problem(
    409, "The confirmation has already ended with a different outcome.")
  private static let otherRole = APIOperation.Answer.problem(403, "The name belongs to another role.")
  private static let otherMachine = APIOperation.Answer.problem(
    403, "A worker has named a candidate of another machine.")
  private static let accept = ("Accept", "With `application/json` and no wildcard, the answer is one JSON object.")
  private static let paging = [
    ("after", "List only the IDs that sort after this ID."),
    ("limit", "Maximum number of items on the page, from 1 to 1,000. The default is 100."),
  ]

  static let engine: [APIOperation] = [
    APIOperation(
      "POST", "/v1/pipelines/{id}/cancel",
      """
      Cancels a pipeline. It stays cancelled for seven days, its open confirmations are rejected, and all subscribers \
      get a `pipeline-cancel` event.
      """,
      headers: [
        (
          "Idempotency-Key",
          "A text of up to 1,024 bytes. A request that repeats it for this pipeline gets the first answer, and changes nothing."
        )
      ], jsonBody: "Remark",
      [.json(202, "The cancellation is stored in the event journal.", "Cancelled"), bad, unknown] + store,
      examples: [
        .init(target: "/v1/pipelines/build-812/cancel", body: #"{"by":"ada","note":"wrong branch"}"#, status: 202)
      ]),
    APIOperation(
      "GET", "/v1/pipelines/{id}", "Whether, when and by whom a pipeline was cancelled.",
      query: [("wait", "How long to wait for the cancel, up to 7d. By default the answer comes at once.")],
      [.json(200, "The pipeline. An ID that was never cancelled has `cancelled: false`.", "Pipeline"), bad] + store,
      examples: [
        .init(target: "/v1/pipelines/build-812?wait=1h", body: "", status: 200),
        .init(target: "/v1/pipelines/build-813", body: "", status: 200),
      ]),
    APIOperation(
      "GET", "/v1/pipelines/{id}/waiting", "Counts the jobs and confirmations that a cancel would reach now.",
      [.json(200, "The counts.", "PipelineWaiters"), bad] + store,
      examples: [.init(target: "/v1/pipelines/build-813/waiting", body: "", status: 200)]),
    APIOperation(
      "GET", "/v1/pipelines", "A page of cancelled pipelines.",
      query: paging + [
        ("order", "`id` is the default. `recent` gives one page of the last cancels, the newest first.")
      ],
      [.json(200, "The page.", "Pipelines"), bad] + store,
      examples: [
        .init(target: "/v1/pipelines?limit=10", body: "", status: 200),
        .init(target: "/v1/pipelines?order=recent", body: "", status: 200),
      ]),
    APIOperation(
      "DELETE", "/v1/pipelines/{id}", "Clears the cancel of a pipeline, so that it can run again.",
      [.empty(204, "The pipeline is not cancelled."), bad] + store,
      examples: [.init(target: "/v1/pipelines/build-812", body: "", status: 204)]),
    APIOperation(
      "PUT", "/v1/confirmations/{id}",
      "Opens a manual confirmation. With `pipeline`, it is rejected as soon as that pipeline is cancelled.",
      jsonBody: "Opening", lenientSchema: "Opening",
      [
        .json(201, "The confirmation has been opened.", "Confirmation"),
        .json(
          200, "The confirmation was already open. If the timeout was changed, the new timeout starts now.",
          "Confirmation"),
        bad, .problem(409, "The confirmation has already ended, or is open with another note or for another pipeline."),
      ] + store,
      examples: [
        .init(target: "/v1/confirmations/deploy-17", body: #"{"timeout":"30m"}"#, status: 201),
        .init(target: "/v1/confirmations/deploy-17", body: #"{"timeout":"30m"}"#, status: 200),
        .init(target: "/v1/confirmations/deploy-17", body: "{}", status: 400),
      ]),
    APIOperation(
      "GET", "/v1/confirmations/{id}", "One confirmation.",
      query: [("wait", "How long to wait for the outcome, up to 7d. By default the answer comes at once.")],
      [.json(200, "The confirmation.", "Confirmation"), bad, unknown]
        + store,
      examples: [.init(target: "/v1/confirmations/deploy-17", body: "", status: 200)]),
    APIOperation(
      "GET", "/v1/confirmations", "A page of confirmations.",
      query: paging + [
        ("state", "`open` lists only those that wait for a decision."),
        ("order", "`id` is the default. `recent` gives one page of those that changed last, the newest first."),
      ],
      [.json(200, "The page.", "Confirmations"), bad] + store,
      examples: [.init(target: "/v1/confirmations?limit=10", body: "", status: 200)]),
    APIOperation(
      "POST", "/v1/confirmations/{id}/stay",
      "Says that an asker still waits. Otherwise it counts as gone after a minute.",
      jsonBody: "Asker", [.json(200, "The confirmation.", "Confirmation"), bad, unknown] + store,
      examples: [.init(target: "/v1/confirmations/deploy-17/stay", body: #"{"asker":"k3x9"}"#, status: 200)]),
    APIOperation(
      "POST", "/v1/confirmations/{id}/leave",
      "Says that an asker stops. The last one rejects a confirmation that an asker has opened, and so frees its ID.",
      jsonBody: "Asker", [.json(200, "The confirmation.", "Confirmation"), bad, unknown] + store,
      examples: [.init(target: "/v1/confirmations/deploy-17/leave", body: #"{"asker":"k3x9"}"#, status: 200)]),
    APIOperation(
      "POST", "/v1/confirmations/{id}/approve", "Approves a confirmation that is still waiting for a decision.",
      jsonBody: "Remark",
      [
        .json(200, "Approved.", "Confirmation"), bad, unknown,
        .problem(409, "The confirmation has already ended with a different outcome, or its deadline may have passed."),
      ] + store,
      examples: [.init(target: "/v1/confirmations/deploy-17/approve", body: #"{"by":"ada"}"#, status: 200)]),
    APIOperation(
      "POST", "/v1/confirmations/{id}/reject", "Rejects a confirmation that is still waiting for a decision.",
      jsonBody: "Remark",
      [.json(200, "Rejected.", "Confirmation"), bad, unknown, ended] + store,
      examples: [.init(target: "/v1/confirmations/deploy-17/reject", body: "", status: 409)]),
    APIOperation(
      "DELETE", "/v1/confirmations/{id}", "Deletes a confirmation that has ended.",
      [.empty(204, "Deleted."), bad, unknown, .problem(409, "The confirmation is still waiting for a decision.")]
        + store,
      examples: [.init(target: "/v1/confirmations/deploy-17", body: "", status: 204)]),
    APIOperation(
      "PUT", "/v1/services/{service}/{id}",
      """
      Registers an instance of a service, or renews its registration. Repeat the call before `ttl` has passed. \
      `ttl` is 15s unless the first call sets another value.
      """,
      jsonBody: "Instance", [.json(201, "Registered.", "Outcome"), .empty(204, "Renewed."), bad] + store,
      examples: [
        .init(target: "/v1/services/master/m1", body: #"{"address":"10.0.0.1:80","ttl":"1h"}"#, status: 201),
        .init(target: "/v1/services/master/m1", body: #"{"address":"10.0.0.1:80","ttl":"1h"}"#, status: 204),
        .init(target: "/v1/services/master/m1", body: "{}", status: 400),
      ]),
    APIOperation(
      "GET", "/v1/services", "The instances of all services.", [.json(200, "The instances.", "Instances")] + store,
      examples: [.init(target: "/v1/services", body: "", status: 200)]),
    APIOperation(
      "DELETE", "/v1/services/{service}/{id}", "Removes the registration of a service's instance immediately.",
      [.empty(204, "The instance is no longer registered."), bad] + store,
      examples: [.init(target: "/v1/services/master/m1", body: "", status: 204)]),
    APIOperation(
      "POST", "/v1/locks/{lock}",
      """
      Adds a candidate to the queue of a lock or an election. It holds the lock when `GET` answers with its `token`, \
      and until `ttl` after the last successful renewal was sent.
      """,
      jsonBody: "Candidacy", lenientSchema: "Candidacy", [.json(201, "It is in the queue.", "Candidate"), bad] + store,
      examples: [.init(target: "/v1/locks/scheduler", body: #"{"ttl":"1m","value":"10.0.0.5"}"#, status: 201)]),
    APIOperation(
      "GET", "/v1/locks/{lock}", "The holder of a lock, or the leader of an election.",
      query: [
        ("revision", "The `revision` of the last answer. The default is 0, which stands for a free lock."),
        ("wait", "How long to wait for another `revision`, up to 7d. By default the answer comes at once."),
      ], [.json(200, "The lock.", "Lock"), bad] + store,
      examples: [.init(target: "/v1/locks/scheduler?wait=1h", body: "", status: 200)]),
    APIOperation(
      "GET", "/v1/locks", "The locks and elections that have a holder.", [.json(200, "The locks.", "Locks")] + store,
      examples: [.init(target: "/v1/locks", body: "", status: 200)]),
    APIOperation(
      "PUT", "/v1/locks/{lock}/{candidate}", "Renews the lease of a candidate.",
      [.empty(204, "Renewed."), bad, otherMachine, .problem(410, "The candidate is gone, and does not hold the lock.")]
        + store,
      examples: [.init(target: "/v1/locks/scheduler/1f", body: "", status: 410)]),
    APIOperation(
      "DELETE", "/v1/locks/{lock}/{candidate}", "Removes a candidate, so that the next one gets the lock at once.",
      [.empty(204, "The candidate is gone."), bad, otherMachine] + store,
      examples: [.init(target: "/v1/locks/scheduler/1f", body: "", status: 204)]),
  ]

  static let events: [APIOperation] = [
    APIOperation(
      "GET", "/v1/events", "The event stream. It does not end unless `limit` or `wait` makes it a poll.",
      query: [
        ("name", "Name of the subscriber. The sidecar stores the position in the event stream under this name."),
        ("cache", "Only this cache's evictions, and no other events unless `kinds` names them."),
        ("inflight", "Maximum number of unacknowledged events."), ("batch", "Maximum number of events per line."),
        ("ackwait", "Time after which an unanswered event is sent again."),
        ("from", "Where a new subscriber starts in the event stream: `oldest` or `now`."),
        ("services", "true: also send `service` messages."),
        (
          "kinds",
          """
          Comma-separated list of the kinds of events to send. If the list omits `evict`, evictions do not wait \
          for this subscriber.
          """
        ),
        ("expire", "Remove the subscriber after it has been disconnected for this long."),
        ("limit", "Maximum number of events in the answer."), ("wait", "How long to wait for the first event."),
      ], headers: [accept],
      [
        .json(200, "The events of a poll.", "Events"),
        .lines("Messages, one per line.", "Message"), .empty(204, "No event came in time."), bad, otherRole,
        .problem(
          409,
          """
          A subscriber of this name already exists with other options, or a newer connection has subscribed under \
          this name.
          """),
        .problem(503, "The store does not answer."),
      ],
      examples: [.init(target: "/v1/events?name=me&limit=10&wait=20s", body: "", status: 200)]),
    APIOperation(
      "POST", "/v1/ack",
      "Acknowledges or otherwise answers events. The body is a JSON array, or has one operation per line: ack, nak, wip, keep, term, kick or stat.",
      query: [("name", "The subscriber.")],
      headers: [accept], jsonBody: "Replies", body: ("text/plain", "Text"), lenientSchema: "Reply",
      [
        .json(200, "The answers, in the order of the operations.", "Answers"),
        .lines("One answer per line.", "Message"), bad, otherRole, .problem(404, "No such subscriber."),
        .problem(413, "More than 100,000 operations."),
      ],
      examples: [.init(target: "/v1/ack?name=me", body: "ack to 1\n", status: 200)]),
    APIOperation(
      "GET", "/v1/subscribers", "All subscribers and their positions.",
      [.json(200, "The subscribers.", "Subscribers")],
      examples: [.init(target: "/v1/subscribers", body: "", status: 200)]),
    APIOperation(
      "DELETE", "/v1/subscribers/{name}", "Removes a subscriber. Evictions no longer wait for its acknowledgement.",
      [
        .empty(204, "The subscriber has been removed."), otherRole, .problem(404, "No such subscriber."),
        .problem(409, "The subscriber is still connected, or a cache's policy names it."),
        .problem(503, "The store does not answer; try again."),
      ],
      examples: [.init(target: "/v1/subscribers/nobody", body: "", status: 404)]),
  ]

  static let service: [APIOperation] = [
    APIOperation(
      "GET", "/v1/status", "State of the journal, the evictor and the caches.", [.json(200, "The status.", "Status")],
      examples: [.init(target: "/v1/status", body: "", status: 200)]),
    APIOperation(
      "GET", "/v1/cluster", "All sidecars and nodes that send heartbeats, each with its status: up, late or down.",
      [
        .json(
          200, "The last known status of the sidecars and nodes. It is marked `stale` while the store does not answer.",
          "Cluster")
      ],
      examples: [.init(target: "/v1/cluster", body: "", status: 200)]),
    APIOperation(
      "GET", "/v1/doctor",
      "Diagnostic data about the sources of reports, subscribers, store, certificates and clock. Times are in seconds.",
      [.json(200, "The raw data that `leasehold doctor` evaluates.", "Checkup")],
      examples: [.init(target: "/v1/doctor", body: "", status: 200)]),
    APIOperation(
      "GET", "/v1/findings",
      "The findings of `leasehold doctor` for this sidecar. They are refreshed at most once every 5 seconds.",
      [.json(200, "The findings.", "Findings")],
      examples: [.init(target: "/v1/findings", body: "", status: 200)]),
    APIOperation(
      "GET", "/health", "Whether the store answers.",
      [.json(200, "Healthy.", "Health"), .json(503, "Not healthy.", "Health")],
      examples: [.init(target: "/health", body: "", status: 200)]),
    APIOperation(
      "GET", "/metrics", "Metrics in the Prometheus text format.",
      [.init(status: 200, help: "The metrics.", schema: "Text", contentType: "text/plain")],
      examples: [.init(target: "/metrics", body: "", status: 200)]),
    APIOperation(
      "GET", "/openapi.json", "This document.", [.json(200, "OpenAPI 3.1.", "Document")],
      examples: [.init(target: "/openapi.json", body: "", status: 200)]),
  ]
}

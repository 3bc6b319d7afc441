extension SettingDefinition {
  /// Every setting of `leasehold node`. etcd's settings come first, with etcd's names, defaults and meaning.
  package static let node: [SettingDefinition] = nodeGroups.flatMap(\.settings)

  /// The same settings under headings, for the manual.
  package static let nodeGroups: [(title: String, settings: [SettingDefinition])] = [
    ("Member", member), ("Logging", logging), ("Users", auth), ("TLS for clients", clientTLS),
    ("TLS on every port", tlsChoices), ("TLS between members", peerTLS), ("Sidecar", sidecar),
    ("Accepted without effect", accepted + otherReleases), ("Refused", refused),
  ]

  private static let member: [SettingDefinition] = [
    .init("name", .text, standard: "default", "Human-readable name for this member."),
    .init("data-dir", .text, "Path to the data directory (default: NAME.etcd)."),
    .init(
      "wal-dir", .text,
      "Folder of the write-ahead log, if you want the log on a separate disk (default: in the data directory)."),
    .init(
      "listen-client-urls", .urls, standard: "http://localhost:2379",
      "URLs to listen on for client traffic. With a sidecar, the default is the socket DATA-DIR/etcd.sock, and no port."
    ),
    .init(
      "advertise-client-urls", .urls, standard: "http://localhost:2379",
      "This member's client URLs, as other members and clients reach them. By default, those on which it listens."
    ),
    .init(
      "listen-client-http-urls", .urls,
      """
      URLs that serve HTTP only: health, metrics, version and the JSON gateway. When this is set, the URLs of \
      --listen-client-urls serve gRPC only.
      """
    ),
    .init(
      "listen-peer-urls", .urls, standard: "http://localhost:2380",
      """
      URLs to listen on for peer traffic. If neither this flag nor --initial-cluster is given, the member does not \
      listen for peers. With a sidecar, --initial-cluster counts only if it names another member.
      """
    ),
    .init(
      "initial-advertise-peer-urls", .urls, standard: "http://localhost:2380",
      "This member's peer URLs, as the other members reach them."),
    .init(
      "listen-metrics-urls", .urls,
      """
      Additional URLs that serve only /metrics, /sidecar/metrics, the health checks and a web page, but no client \
      requests.
      """
    ),
    .init(
      "metrics", .text, standard: "basic", "'extensive' adds histograms of how long gRPC calls take (basic, extensive)."
    ),
    .init(
      "cors", .list,
      "Origins whose web pages may use the client port and read its answers, separated by commas; * allows all "
        + "(default: all with client certificates, and otherwise no page of another host)."
    ),
    .init(
      "host-whitelist", .list,
      "Host names that HTTP requests without TLS may address, separated by commas; * allows all (default: all for "
        + "programs, and this machine's names and IP addresses for browsers)."),
    .init("initial-cluster", .list, "Initial members: name=peerURL,… (default: this member alone)."),
    .init(
      "initial-cluster-state", .text, standard: "new",
      "'new' forms a cluster with the other initial members, 'existing' joins a running one."),
    .init("initial-cluster-token", .text, standard: "etcd-cluster", "Cluster token for the bootstrap."),
    .init(
      "strict-reconfig-check", .flag, standard: "true",
      "Refuse membership changes that could cost the cluster its quorum."),
    .init("promote-learners", .flag, "Promote learners to voters as soon as they have caught up."),
    .init(
      "force-new-cluster", .flag,
      "Start a new one-member cluster from this member's data, when the quorum is lost for good."),
    .init(
      "snapshot-count", .integer, standard: "100000",
      """
      Number of applied log entries to keep so that slow members can catch up, limited to 64 MiB in total. A member \
      that is further behind receives a snapshot.
      """
    ),
    .init("heartbeat-interval", .milliseconds, standard: "100", "Heartbeat interval in milliseconds."),
    .init("election-timeout", .milliseconds, standard: "1000", "Election timeout in milliseconds."),
    .init(
      "quota-backend-bytes", .signedInteger, standard: "0",
      "Limit for the bytes of keys, values and leases: 0 means 2 GiB, and a negative number means no limit. The "
        + "limit does not apply to the file size, so deletion and compaction make room without a defragmentation."),
    .init(
      "quota-alarm-manual", .flag,
      """
      Keep the NOSPACE alarm until it is disarmed, as etcd does. Otherwise the alarm clears when usage falls below 90 \
      % of the quota.
      """
    ),
    .init(
      "auto-compaction-mode", .text, standard: "periodic",
      "How to interpret --auto-compaction-retention: 'periodic' (a duration) or 'revision' (a number of revisions)."),
    .init(
      "auto-compaction-retention", .text, standard: "0",
      """
      How much history to keep: a duration or a number of hours, or a number of revisions in the mode 'revision'. 0 \
      keeps all history.
      """
    ),
    .init("max-txn-ops", .integer, standard: "128", "Maximum number of operations in a transaction."),
    .init("max-request-bytes", .integer, standard: "1572864", "Largest client request in bytes, at most 16777216."),
    .init(
      "watch-progress-notify-interval", .duration, standard: "10m",
      "How often an idle watch with progress_notify receives a progress message."),
    .init(
      "experimental-watch-progress-notify-interval", .duration,
      "Alias of --watch-progress-notify-interval, as etcd 3.4 and 3.5 call it."),
    .init(
      "grpc-keepalive-min-time", .duration, standard: "5s", "Minimum time between two pings of a client."),
    .init(
      "grpc-keepalive-interval", .duration, standard: "2h",
      "Idle time after which the server pings a client (0: never)."),
    .init(
      "grpc-keepalive-timeout", .duration, standard: "20s",
      "How long the client may take to answer the ping before it is disconnected (0: no pings)."),
    .init(
      "max-concurrent-streams", .integer, standard: "4294967295",
      "Maximum number of open streams per client connection."),
    .init("pre-vote", .flag, standard: "true", "Check that an election can be won before starting one."),
    .init("config-file", .text, "YAML config file. When set, flags and environment variables are ignored."),
    .init("unsafe-no-fsync", .flag, "Do not sync the log. A power failure loses acknowledged writes."),
  ]

  /// For every command that runs as a service.
  static let logging: [SettingDefinition] = [
    .init(
      "log-level", .text, standard: "info", "Lowest level that is logged: debug, info, warn, error, panic or fatal."),
    .init(
      "log-outputs", .list, standard: "default",
      "Comma-separated list of log destinations: default or stderr, stdout, or paths of files to append to."),
    .init(
      "log-format", .text, standard: "console",
      "Format of the log: console, or json with the same field names as etcd's log."),
    .init("logger", .text, standard: "zap", "Accepts zap, etcd's only logger."),
    .init("log-output", .list, "Alias of --log-outputs, as etcd 3.3 and 3.4 call it."),
    .init("debug", .flag, "Older name of --log-level=debug, in etcd 3.3 and 3.4."),
  ]

  /// For all ports.
  static let tlsChoices: [SettingDefinition] = [
    .init(
      "crl-check", .text, standard: "strict",
      "'strict': a certificate must be covered by a current revocation list of its issuer. 'listed', as in etcd: only "
        + "certificates on the list are refused, and an expired list is still used."),
    .init(
      "tls-min-version", .text, standard: "TLS1.2", "Oldest TLS version accepted on every port: TLS1.2 or TLS1.3."),
    .init("tls-max-version", .text, "Newest TLS version accepted: TLS1.2 or TLS1.3 (default: TLS1.3)."),
    .init(
      "cipher-suites", .list,
      "TLS 1.2 cipher suites by their Go names, separated by commas (default: the library's choice)."),
  ]

  private static let auth: [SettingDefinition] = [
    .init(
      "auth-token", .list, standard: "simple",
      "Kind of the tokens that users receive for their password: 'simple', or "
        + "'jwt,pub-key=FILE,priv-key=FILE,sign-method=METHOD,ttl=10m' with RS256, PS256, ES256, HS256 (or 384, 512) or "
        + "EdDSA."),
    .init("auth-token-ttl", .integer, standard: "300", "Seconds after which an unused simple token expires."),
    .init(
      "bcrypt-cost", .integer, standard: "10",
      "The bcrypt cost of hashing a password, from 4 to 31. Each step doubles the time that hashing takes."),
  ]

  private static let clientTLS: [SettingDefinition] = [
    .init("cert-file", .text, "Certificate of the client port (PEM, chain)."),
    .init("key-file", .text, "Key of the client port (PEM)."),
    .init(
      "client-cert-auth", .flag,
      "Require client certificates. With authentication enabled, the common name of the certificate is the user."),
    .init("trusted-ca-file", .text, "CA bundle that client certificates must chain to (PEM)."),
    .init("client-crl-file", .text, "Revocation list for client certificates (PEM)."),
    .init(
      "client-cert-allowed-hostname", .list,
      "Host names, separated by commas. A client certificate must contain one of them."),
    .init("auto-tls", .flag, "Encrypt the client port with a self-signed certificate."),
    .init(
      "self-signed-cert-validity", .integer, standard: "1", "Validity of self-signed certificates in years."),
  ]

  private static let peerTLS: [SettingDefinition] = [
    .init("peer-cert-file", .text, "Certificate of the peer port (PEM, chain)."),
    .init("peer-key-file", .text, "Key of the peer port (PEM)."),
    .init(
      "peer-client-cert-file", .text,
      "Certificate for connections to other members (default: peer-cert-file)."),
    .init("peer-client-key-file", .text, "Key of the certificate in --peer-client-cert-file (PEM)."),
    .init("peer-client-cert-auth", .flag, "Require certificates from connecting members."),
    .init("peer-trusted-ca-file", .text, "CA bundle that member certificates must chain to (PEM)."),
    .init("peer-crl-file", .text, "Revocation list for member certificates (PEM)."),
    .init(
      "peer-cert-allowed-cn", .list, "Common names, separated by commas. A member's certificate must have one of them."),
    .init(
      "peer-cert-allowed-hostname", .list,
      "Host names, separated by commas. A member's certificate must contain one of them."),
    .init(
      "peer-auto-tls", .flag,
      "Encrypt connections between members with self-signed certificates, which are not verified."),
    .init(
      "peer-skip-client-san-verification", .flag,
      "Accept members whose certificate does not list their address."),
    .init(
      "experimental-peer-skip-client-san-verification", .flag,
      "Alias of --peer-skip-client-san-verification, as etcd 3.4 and 3.5 call it."),
  ]

  static let sidecar: [SettingDefinition] = [
    .init("cache", .repeated, "A build cache and its policy: NAME:ttl=7d,size=100GB,root=FOLDER,… (repeatable)."),
    .init(
      "sidecar-api", .text,
      "Address of the sidecar's HTTP API: host:port, unix:/path, or both as host:port,unix:/path "
        + "(default: unix:DATA-DIR/api.sock)."),
    .init("sidecar-events", .text, "Unix socket of the eviction stream (default: DATA-DIR/events.sock)."),
    .init("sidecar-syslog", .text, "Unix datagram socket that receives access-log lines in syslog format."),
    .init("sidecar-tail", .repeated, "Access log to follow for hits: CACHE=PATH (repeatable)."),
    .init(
      "sidecar-strip", .repeated,
      """
      URL prefix to remove from logged paths; the rest of the path is the key. Give PATH for all caches, or \
      CACHE=PATH for one cache (repeatable, default /).
      """
    ),
    .init(
      "sidecar-cancel-prefix", .text, standard: "/pipelines/cancel/",
      """
      A key prefix. When a client writes the key PREFIX/ID, the sidecar sends a pipeline-cancel event for that ID to \
      the event stream.
      """
    ),
    .init(
      "sidecar-format", .repeated,
      "Format of access-log lines: FORMAT for all caches, or CACHE=FORMAT for one cache (repeatable). FORMAT is "
        + "auto, leasehold, combined, varnishncsa, squid, haproxy, bazel-remote, json, or a pattern such as "
        + "'{method} {status} {size} {uri}' (default auto)."),
    .init(
      "sidecar-content", .repeated,
      "Where the files of a cache with refs=bazel or refs=nix can be read: CACHE=FOLDER, CACHE=http://HOST:PORT/PATH/ or "
        + "CACHE=https://USER:PASSWORD@HOST:PORT/PATH/?cacert=FILE, where credentials and CA bundle are optional (repeatable)."
    ),
    .init("sidecar-cert-file", .text, "Certificate of the sidecar's API on TCP (PEM, chain)."),
    .init("sidecar-key-file", .text, "Key of the certificate in --sidecar-cert-file (PEM)."),
    .init("sidecar-trusted-ca-file", .text, "CA bundle that certificates of the API's clients must chain to (PEM)."),
    .init(
      "sidecar-allowed-hostname", .list,
      "Host names, separated by commas. The certificate of a client of the API must contain one of them."),
    .init("sidecar-crl-file", .text, "Revocation list for the certificates of the API's clients (PEM)."),
    .init(
      "sidecar-token-file", .text,
      """
      File of bearer tokens, one per line, that give access to the API on TCP. If client certificates are configured \
      too, a client needs either a token or a certificate.
      """
    ),
    .init(
      "sidecar-cors", .text,
      """
      Comma-separated list of origins whose web pages may use the API on TCP. Pages served from this machine are \
      always allowed; * allows all origins.
      """
    ),
    .init(
      "sidecar-host-whitelist", .text,
      "Comma-separated list of host names by which browsers may reach the API on TCP. IP addresses, localhost and this "
        + "machine's name are always allowed; * allows all names."),
    .init(
      "sidecar-socket-mode", .text, standard: "0660",
      "File mode of the sidecar's Unix sockets, which decides who may connect."),
    .init(
      "sidecar-share", .repeated,
      "When the caches' keys are divided into shares, the address of the sidecar that serves another share. "
        + "Write SHARE=ADDRESS, such as 2/8=https://host:port; the address may also be host:port or unix:/path "
        + "(repeatable)."),
    .init(
      "sidecar-callback", .text,
      """
      The Unix socket on which a CI engine takes POST /pipeline-cancel, /confirm-timeout and /confirm-resolved, as \
      unix:PATH. With socket=unix:PATH;kinds=pipeline-cancel+confirm-timeout, it gets only these kinds.
      """),
    .init("sidecar-prefix", .text, standard: "/leasehold/", "Prefix of the sidecar's keys in the store."),
    .init(
      "sidecar-beat", .duration, standard: "30s",
      "How often the sidecar sends the heartbeat that /v1/cluster and `leasehold top` show."),
  ]

  private static let accepted: [SettingDefinition] =
    [
      ("enable-v2", SettingDefinition.Kind.flag, "there is no v2 API"),
      ("enable-pprof", .flag, "there is no Go runtime to profile"),
      ("client-cert-file", .text, "the JSON gateway runs inside the member and needs no client certificate"),
      ("client-key-file", .text, "the JSON gateway runs inside the member and needs no client certificate"),
      ("initial-election-tick-advance", .flag, "the first election always waits for the election timeout"),
      ("max-snapshots", .integer, "the data is stored in one state file, not in snapshot files"),
      ("max-wals", .integer, "log files are removed when they are no longer needed"),
      ("enable-grpc-gateway", .flag, "the JSON gateway is always enabled"),
      ("v2-deprecation", .text, "there is no v2 store"),
      ("socket-reuse-address", .flag, "listeners always reuse addresses"),
      ("socket-reuse-port", .flag, "ports are never shared between processes"),
      ("raft-read-timeout", .duration, "heartbeats detect members that do not answer"),
      ("raft-write-timeout", .duration, "heartbeats detect members that do not answer"),
      ("backend-batch-interval", .duration, "the state is committed continuously"),
      ("backend-batch-limit", .integer, "the state is committed continuously"),
      ("backend-bbolt-freelist-type", .text, "the state is not stored by bbolt"),
      ("discovery", .text, "the first members are named by --initial-cluster"),
      ("discovery-fallback", .text, "the first members are named by --initial-cluster"),
      ("discovery-proxy", .text, "the first members are named by --initial-cluster"),
      ("discovery-srv", .text, "the first members are named by --initial-cluster"),
      ("discovery-srv-name", .text, "the first members are named by --initial-cluster"),
      ("proxy", .text, "there is no v2 proxy"),
      ("proxy-failure-wait", .integer, "there is no v2 proxy"),
      ("proxy-refresh-interval", .integer, "there is no v2 proxy"),
      ("proxy-dial-timeout", .integer, "there is no v2 proxy"),
      ("proxy-write-timeout", .integer, "there is no v2 proxy"),
      ("proxy-read-timeout", .integer, "there is no v2 proxy"),
      ("experimental-max-learners", .integer, "a cluster can have only one learner at a time"),
      ("experimental-initial-corrupt-check", .flag, "members compare their data continuously"),
      ("experimental-corrupt-check-time", .duration, "members compare their data continuously"),
      ("experimental-compact-hash-check-enabled", .flag, "members compare their data continuously"),
      ("experimental-compact-hash-check-time", .duration, "members compare their data continuously"),
      ("experimental-enable-lease-checkpoint", .flag, "the remaining time of a lease is always stored"),
      ("experimental-enable-lease-checkpoint-persist", .flag, "the remaining time of a lease is always stored"),
      ("experimental-enable-v2v3", .text, "there is no v2 API"),
      ("experimental-backend-bbolt-freelist-type", .text, "the state is not stored by bbolt"),
      ("experimental-compaction-sleep-interval", .duration, "compaction does not delay writes"),
      ("experimental-downgrade-check-time", .duration, "all members report the same etcd version"),
      ("experimental-stop-grpc-service-on-defrag", .flag, "requests are served during a defragmentation"),
      ("experimental-warning-unary-request-duration", .duration, "request durations are reported in the metrics"),
      ("experimental-enable-distributed-tracing", .flag, "there is no tracing"),
      ("experimental-distributed-tracing-address", .text, "there is no tracing"),
      ("experimental-distributed-tracing-service-name", .text, "there is no tracing"),
      ("experimental-distributed-tracing-instance-id", .text, "there is no tracing"),
      ("experimental-distributed-tracing-sampling-rate", .integer, "there is no tracing"),
      ("experimental-compaction-batch-limit", .integer, "compaction does not delay writes"),
      ("experimental-bootstrap-defrag-threshold-megabytes", .integer, "space is reused without a defragmentation"),
      ("experimental-txn-mode-write-with-shared-buffer", .flag, "reads do not wait for transactions"),
      ("experimental-warning-apply-duration", .duration, "slow applies are counted in the metrics"),
      ("experimental-wait-cluster-ready-timeout", .duration, "a new member waits some seconds for a quorum"),
      ("experimental-snapshot-catchup-entries", .integer, "--snapshot-count says how many entries are kept"),
      ("experimental-memory-mlock", .flag, "the state file is memory-mapped and read as needed"),
    ].map { SettingDefinition($0.0, $0.1, "", standing: .ignored(why: $0.2)) }

  private static let refused: [SettingDefinition] =
    [
      ("enable-log-rotation", .flag, "log files are appended to: logrotate's copytruncate rotates them"),
      ("ca-file", .text, "--trusted-ca-file and --client-cert-auth say which clients are let in"),
      ("peer-ca-file", .text, "--peer-trusted-ca-file and --peer-client-cert-auth say which members are let in"),
    ].map { (name: String, kind: SettingDefinition.Kind, why: String) in
      SettingDefinition(name, kind, "", standing: .refused(why: why))
    }
}

# A single TLS node with the sidecar:  leasehold node --config-file node.yaml
# etcd's keys mean what they mean in etcd; `sidecar` is Leasehold's own.
name: n0
data-dir: /var/lib/leasehold
listen-client-urls: https://127.0.0.1:2379
advertise-client-urls: https://127.0.0.1:2379
auto-compaction-retention: 1h       # old versions of keys count towards the quota until they are compacted

client-transport-security:          # made by: leasehold pki init|issue
  cert-file: /etc/leasehold/pki/node.crt
  key-file: /etc/leasehold/pki/node.key
  client-cert-auth: true
  trusted-ca-file: /etc/leasehold/pki/ca.crt

sidecar:
  api: unix:/run/leasehold/api.sock       # 127.0.0.1:7379 would let in every user of this machine
  events: /run/leasehold/events.sock      # evictions; mode 0660
  #syslog: /run/leasehold/hits.sock       # nginx: access_log syslog:server=unix:…,nohostname,tag=ccache leasehold;
  #strip: [ccache=/cache/]                # what log lines carry before the key
  caches:
    ccache:
      root: /var/cache/leasehold/ccache   # the node tracks what is used in this folder, and deletes the rest
      unit: uploads        # every file is an entry, whatever its name; leave it out for a folder that is not a server's
      ttl: 7d              # evicted when unused for this long while the cache is in use
      window: 1h           # hits this close to the last renewal write nothing
      jitter: 25           # percent of the TTL over which a mass upload is spread; never shortens
      register: on-hit     # a hit on an unknown key registers it (explicit: it is a 404)
      rules:               # the first prefix that a key has
        - {prefix: tmp/, ttl: 1h}
        - {prefix: release/, pin: true}
      size: {high: 80GiB, low: 70GiB, hard: 90GiB, min-age: 6h, free: 5%, free-inodes: 5%}   # the janitor measures the disk
      #subscribers: [janitor-ccache]      # evictions wait for these, besides all that have subscribed

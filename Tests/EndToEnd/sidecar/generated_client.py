"""The whole job with the package `sidecar`, which openapi-python-client has made. The argument is the API's socket."""

import sys

import httpx
from sidecar import Client
from sidecar.api.default import (
    get_v1_caches_cache, get_v1_caches_cache_entries, get_v1_events, get_v1_status, post_v1_ack, post_v1_caches_cache_entries,
    post_v1_caches_cache_hits, put_v1_caches_cache_entries_key)
from sidecar.models import Hit, Registration, Reply, ReplyOp

client = Client("http://sidecar", raise_on_unexpected_status=True, httpx_args={"transport": httpx.HTTPTransport(uds=sys.argv[1])})
print(put_v1_caches_cache_entries_key.sync("c", "ab/used", client=client, body=Registration(size=5 << 30)).outcome)
print(post_v1_caches_cache_entries.sync("c", client=client, body=[Hit(key="unused", size=6 << 30, ttl="2s")]).registered)
print(post_v1_caches_cache_hits.sync("c", client=client, body=[Hit(key="ab/used"), Hit(key="new")]).hits)
(event,) = get_v1_events.sync(client=client, name="me", limit=10, wait="1m").events
print(event.t, event.key, event.why, event.size >> 30)
(answer,) = post_v1_ack.sync(client=client, name="me", body=[Reply(op=ReplyOp.ACK, seq=event.seq)]).answers
print(answer.t, answer.acked)
print(*(entry.key for entry in get_v1_caches_cache_entries.sync("c", client=client, limit=5).entries))
print(get_v1_caches_cache.sync("c", client=client).bytes_.live >> 30, get_v1_status.sync(client=client).caches[0].bytes_.live >> 30)

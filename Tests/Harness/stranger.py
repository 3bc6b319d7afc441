"""Tries the given ports and sockets as the user who runs it, and prints as JSON what each of them allows.

    python3 - CACHE KEY PORT_OR_PATH … <stranger.py

It imports nothing of the harness, because that user may not be able to read the repository."""

import base64
import http.client
import json
import socket
import ssl
import sys

PATIENCE_SECONDS = 20
PAGES = ["/", "/metrics", "/sidecar/metrics", "/health"]


def calls(cache, key):
    """Reads and changes, through the sidecar's API and through etcd's."""
    everything = base64.b64encode(b"\0").decode()
    return [
        ("GET", f"/v1/caches/{cache}/entries", None),
        ("GET", "/v1/pipelines", None),
        ("POST", f"/v1/caches/{cache}/hit/{key}", ""),
        ("POST", f"/v1/caches/{cache}/log", "{}"),
        ("POST", "/v1/pipelines/of-a-stranger/cancel", ""),
        ("POST", "/v3/kv/range", json.dumps({"key": everything, "range_end": everything})),
        ("POST", "/v3/kv/put", json.dumps({"key": base64.b64encode(b"of-a-stranger").decode()}))]


def connection(port, has_tls):
    if not has_tls:
        return http.client.HTTPConnection("127.0.0.1", port, timeout=PATIENCE_SECONDS)
    context = ssl.create_default_context()
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return http.client.HTTPSConnection("127.0.0.1", port, timeout=PATIENCE_SECONDS, context=context)


def speaks_tls(port):
    """With TLS 1.3, a client ends its handshake before the server can refuse it for lack of a certificate."""
    attempt = connection(port, has_tls=True)
    try:
        attempt.connect()
    except (ssl.SSLError, ConnectionResetError):
        return False
    attempt.close()
    return True


def granted(port, has_tls, method, path, body):
    """The body of the answer, or None for a refusal."""
    attempt = connection(port, has_tls)
    try:
        attempt.request(method, path, body)
        answer = attempt.getresponse()
        return answer.read().decode(errors="replace") if answer.status < 300 else None
    except (ssl.SSLError, ConnectionResetError, BrokenPipeError, http.client.BadStatusLine):
        return None
    finally:
        attempt.close()


def at_port(port, cache, key):
    has_tls = speaks_tls(port)
    allowed = [path for method, path, body in calls(cache, key) if granted(port, has_tls, method, path, body) is not None]
    allowed += [path for path in PAGES if key in (granted(port, has_tls, "GET", path, None) or "")]
    return {"plain": not has_tls, "allowed": allowed}


def at_socket(path):
    """The kernel checks the permission before the kind of the socket."""
    with socket.socket(socket.AF_UNIX) as attempt:
        try:
            attempt.connect(path)
        except PermissionError:
            return {"plain": False, "allowed": []}
    return {"plain": False, "allowed": ["connect"]}


if __name__ == "__main__":
    cache, key, *places = sys.argv[1:]
    print(json.dumps({place: at_port(int(place), cache, key) if place.isdigit() else at_socket(place) for place in places}))

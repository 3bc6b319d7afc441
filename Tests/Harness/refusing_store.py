"""A server on loopback in front of an S3 store. It refuses the requests that a test chooses, and passes on all others."""

import contextlib
import http.client

from harness import patient
from web_mocks import Mock


class RefusingStore(Mock):
    """`refusal(request)` gives a status and S3's code of the error, or None. `refused` lists method and path of the refusals."""

    def __init__(self, space, store, refusal):
        self.store, self.refusal, self.refused = store, refusal, []
        super().__init__(space, self.relay)

    def relay(self, request):
        if refusal := self.refusal(request):
            self.refused.append((request.command, request.path))
            return refusal[0], {}, f"<Error><Code>{refusal[1]}</Code><Message>refused by the test</Message></Error>"
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.store.port, timeout=patient(60))) as store:
            store.request(request.command, request.path, request.body, dict(request.headers))
            answer = store.getresponse()
            names = ("Content-Length", "ETag", "Last-Modified", "Server")
            kept = {name: answer.headers[name] for name in names if name in answer.headers}
            return answer.status, kept, answer.read().decode()

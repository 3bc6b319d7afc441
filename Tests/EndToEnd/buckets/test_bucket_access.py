"""Keys that expire, proxies and redirects, with mocks of S3 and STS on loopback."""

import calendar
import json
import re
import sys
import time
from urllib.parse import parse_qs

from conda_forge import installed
from harness import PKI, leasehold, only_in_soak, run, wait_until
from privileges import needs_namespaces
from task_pages import fenced
from test_buckets import BucketCase
from web_mocks import EMPTY_LISTING, Mock, tunnel

LIFE_SECONDS = 4
# The name of the keys is the time of their end.
KEYS_PROGRAM = f"""
import datetime, json, time
end = int(time.time()) + {LIFE_SECONDS}
print(json.dumps({{
    "Version": 1, "AccessKeyId": str(end), "SecretAccessKey": "s", "SessionToken": "t",
    "Expiration": datetime.datetime.fromtimestamp(end, datetime.timezone.utc).isoformat()}}))
"""


def listing(_):
    return 200, {}, EMPTY_LISTING


def scope(headers):
    """The access key and the region of a signature."""
    return re.search(r"Credential=([^/]+)/\d+/([^/]+)/", headers["Authorization"]).groups()


def signed_at(headers):
    return calendar.timegm(time.strptime(headers["x-amz-date"], "%Y%m%dT%H%M%SZ"))


class Access(BucketCase):
    buckets = ["builds"]
    caches = ["c:ttl=1h"]

    def list(self, endpoint, **variables):
        return run(
            leasehold(), "import", "--cache", "c", "--api", f"unix:{self.node.api_path}", "--s3", "builds", "--endpoint", endpoint,
            "--dry-run", environment=self.environment(**variables))

    def profile(self, text):
        path = self.space / f"config-{time.monotonic_ns()}"
        path.write_text(f"[default]\n{text}\n")
        return {"AWS_CONFIG_FILE": str(path)}

    def assert_renewed_in_time(self, **variables):
        store = Mock(self.space, listing)
        janitor = self.janitor(
            "c", "builds", "--endpoint", store.url, "--adopt-every", "1s", environment=self.environment(**variables))
        wait_until(lambda: len({scope(r[2])[0] for r in store.requests}) >= 3, "the third keys", 60, log=janitor.log)

        def was_in_time():
            """New keys have signed a request before the end of the former ones. A stall may spoil some renewals."""
            uses = [(int(scope(headers)[0]), signed_at(headers)) for _, _, headers in store.requests]
            return any(end > former > signed for (former, _), (end, signed) in zip(uses, uses[1:]))

        wait_until(was_in_time, "a renewal before the end of the keys", 60, log=janitor.log)
        janitor.stop()
        for _, _, headers in store.requests:
            self.assertEqual(headers["x-amz-security-token"], "t")
        # The store has refused nothing, so only the keys' own end has caused their renewal.
        first = min(int(scope(headers)[0]) for _, _, headers in store.requests)
        signed = signed_at(store.requests[-1][2])
        self.assertGreater(int(scope(store.requests[-1][2])[0]), max(first, signed - LIFE_SECONDS))

    def test_a_process_gives_keys_again_and_again(self):
        program = self.space / "my keys.py"
        program.write_text(KEYS_PROGRAM)
        self.assert_renewed_in_time(**self.profile(f'credential_process = "{sys.executable}" "{program}"'))

    def test_a_real_store_accepts_the_keys_of_a_process(self):
        keys = self.space / "keys.json"
        keys.write_text(json.dumps({"Version": 1, "AccessKeyId": self.store.key, "SecretAccessKey": self.store.secret}))
        done = self.list(self.store.url, **self.profile(f"credential_process = cat {keys}"))
        self.assertEqual(done.returncode, 0, done.stderr)
        done = self.list(self.store.url, **self.profile("credential_process = echo log in first >&2; exit 3"))
        self.assertNotEqual(done.returncode, 0)
        self.assertRegex(done.stderr, r"(?s)log in first.*credential_process has ended with code 3")

    def test_a_web_identity_is_exchanged_with_the_token_of_the_moment(self):
        token, tokens = self.space / "token", []
        token.write_text("token-0\n")

        def sts(request):
            form = parse_qs(request.body.decode())
            if form["RoleArn"] != ["arn:aws:iam::1:role/cache"]:
                return 403, {}, "<ErrorResponse><Error><Code>AccessDenied</Code><Message>no</Message></Error></ErrorResponse>"
            tokens.extend(form["WebIdentityToken"])
            token.write_text(f"token-{len(tokens)}\n")
            end = int(time.time()) + LIFE_SECONDS
            return 200, {}, (
                "<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials>"
                f"<AccessKeyId>{end}</AccessKeyId><SecretAccessKey>s</SecretAccessKey><SessionToken>t</SessionToken>"
                f"<Expiration>{time.strftime('%Y-%m-%dT%H:%M:%SZ', time.gmtime(end))}</Expiration>"
                "</Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>")

        variables = {"AWS_WEB_IDENTITY_TOKEN_FILE": str(token), "AWS_ENDPOINT_URL_STS": Mock(self.space, sts).url}
        self.assert_renewed_in_time(**variables, AWS_ROLE_ARN="arn:aws:iam::1:role/cache")
        self.assertEqual(tokens[:3], ["token-0", "token-1", "token-2"])
        done = self.list(self.store.url, **variables, AWS_ROLE_ARN="arn:aws:iam::1:role/other")
        self.assertRegex(done.stderr, r"gives no keys for arn:aws:iam::1:role/other: .*403 AccessDenied")

    def test_the_agent_of_a_container_gives_keys_for_the_token_of_the_moment(self):
        token = self.space / "pod-token"
        token.write_text("token-0")

        def agent(request):
            if request.path != "/v1/credentials/?id=1" or request.headers["Authorization"] != token.read_text().strip():
                return 401, {}, "{}"
            token.write_text(f"token-{time.monotonic_ns()}\n")
            end = int(time.time()) + LIFE_SECONDS
            return 200, {}, json.dumps({
                "AccessKeyId": str(end), "SecretAccessKey": "s", "Token": "t", "AccountId": "1",
                "Expiration": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(end))})

        uri = {"AWS_CONTAINER_CREDENTIALS_FULL_URI": f"{Mock(self.space, agent).url}/v1/credentials/?id=1"}
        self.assert_renewed_in_time(**uri, AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE=str(token))
        store = Mock(self.space, listing)
        self.assertEqual(0, self.list(store.url, **uri, AWS_CONTAINER_AUTHORIZATION_TOKEN=token.read_text()).returncode)
        self.assertRegex(self.list(store.url, **uri).stderr, "the container's agent at .* gives no keys, but the status 401")

    def test_a_call_for_keys_that_fails_for_a_moment_is_repeated(self):
        keys = json.dumps({"AccessKeyId": "a", "SecretAccessKey": "s", "Token": "t", "Expiration": "2099-01-01T00:00:00Z"})
        answers = [(429, {}, ""), (500, {}, ""), (200, {}, keys)]
        agent = Mock(self.space, lambda _: answers.pop(0) if answers else (503, {}, "out of\nbreath"))
        store = Mock(self.space, listing)
        done = self.list(store.url, AWS_CONTAINER_CREDENTIALS_FULL_URI=agent.url)
        self.assertEqual(0, done.returncode, done.stderr)
        done = self.list(store.url, AWS_CONTAINER_CREDENTIALS_FULL_URI=agent.url)
        self.assertIn("the status 503 (out of breath): try again later", done.stderr)

    @only_in_soak
    def test_the_guides_file_for_an_instance_role(self):
        def metadata(request):
            keys = {"Code": "Success", "AccessKeyId": "of-the-role", "SecretAccessKey": "s", "Token": "t",
                    "Expiration": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + 3_600))}
            return 200, {}, json.dumps(keys) if request.path.endswith("/role") else "role"

        (text,) = fenced("docs/buckets.md", "Credentials", "ini")
        (self.space / "aws.conf").write_text(text)
        store = Mock(self.space, listing)
        done = self.list(
            store.url, AWS_CONFIG_FILE=str(self.space / "aws.conf"), PATH=f"{installed('awscli=2')}/bin:/usr/bin",
            AWS_EC2_METADATA_SERVICE_ENDPOINT=Mock(self.space, metadata).url, AWS_EC2_METADATA_DISABLED="false")
        self.assertEqual(0, done.returncode, done.stderr)
        self.assertEqual("of-the-role", scope(store.requests[0][2])[0])

    @needs_namespaces
    def test_a_missing_bundle_of_authorities_is_named(self):
        script = 'mount -t tmpfs none /etc/ssl; exec "$@"'
        done = run(
            "unshare", "--mount", "sh", "-ec", script, "-", leasehold(), "import", "--cache", "c", "--dry-run", "--s3", "builds",
            "--api", f"unix:{self.node.api_path}", "--endpoint", Mock(self.space, listing).url.replace("http", "https"),
            environment=self.environment(**self.store.environment, AWS_CA_BUNDLE=""))
        self.assertRegex(done.stderr, "no bundle of certificate authorities.*install ca-certificates")

    def test_a_proxy_carries_http_and_tls(self):
        pki = PKI(self.space / "store-pki")
        pki.make("issue", "--name", "store", "--server", "--host", "store.test")
        store = Mock(self.space, listing, identity=(pki.certificate("store"), pki.key("store")))

        def forward(request):
            if request.headers["Proxy-Authorization"] != "Basic Y2k6YUBi":
                return 407, {}, ""
            return tunnel(request, store.port) if request.command == "CONNECT" else listing(request)

        proxy = Mock(self.space, forward)
        for scheme, target in (("https", "store.test:443"), ("http", "http://store.test/builds")):
            variables = {**self.store.environment, "AWS_CA_BUNDLE": str(pki.authority), "no_proxy": ""}
            done = self.list(f"{scheme}://store.test", **variables, **{f"{scheme}_proxy": f"ci:a%40b@127.0.0.1:{proxy.port}"})
            self.assertEqual(done.returncode, 0, done.stderr)
            self.assertEqual(proxy.requests[-1][1].split("?")[0], target)
        self.assertEqual([headers["Proxy-Authorization"] for _, _, headers in store.requests], [None])
        done = self.list("https://store.test", **variables, https_proxy=proxy.url)
        self.assertIn(f"the proxy 127.0.0.1:{proxy.port}: it answers 407", done.stderr)

    def test_another_region_and_a_redirect_are_followed_once(self):
        def regional(request):
            is_right = scope(request.headers)[1] == "eu-west-1"
            return listing(request) if is_right else (400, {"x-amz-bucket-region": "eu-west-1"}, "")

        with self.store.client() as client:
            client.put("builds", "there")
        detour = Mock(self.space, lambda request: (307, {"Location": self.store.url + request.path}, ""))
        for mock in (Mock(self.space, regional), detour):
            done = self.list(mock.url)
            self.assertEqual(done.returncode, 0, done.stderr)
        self.assertIn('"there"', done.stdout)
        circle = Mock(self.space, lambda request: (307, {"Location": circle.url + request.path}, ""))
        self.assertIn("the store answers 307", self.list(circle.url).stderr)
        self.assertEqual(len(circle.requests), 2)


class SpaceThatStays(BucketCase):
    caches = ["c:ttl=1h"]

    def test_doctor_names_the_rules_for_versions_and_unfinished_uploads(self):
        old = "2020-01-01T00:00:00.000Z"

        def store(request):
            if "uploads=" in request.path:
                upload = f"<Upload><Key>big</Key><Initiated>{old}</Initiated></Upload>"
                return 200, {}, f"<ListMultipartUploadsResult>{upload}</ListMultipartUploadsResult>"
            if request.command == "POST":
                return 200, {}, "<DeleteResult><Deleted><Key>k</Key><DeleteMarker>true</DeleteMarker></Deleted></DeleteResult>"
            return 200, {"Last-Modified": "Wed, 01 Jan 2020 00:00:00 GMT"}, EMPTY_LISTING

        self.hit("c", ["k"])
        self.node.call("DELETE", "/v1/caches/c/entries/k")
        janitor = self.janitor("c", "builds", "--endpoint", Mock(self.space, store).url, "--adopt-every", "1h")

        def names_both():
            said = run(leasehold(), "doctor", "--api", f"unix:{self.node.api_path}").stdout
            return "NoncurrentVersionExpiration" in said and "AbortIncompleteMultipartUpload" in said

        wait_until(names_both, "both rules", log=janitor.log)
        janitor.stop()
        self.assertIn("freed 0 B in 0 objects", janitor.text())

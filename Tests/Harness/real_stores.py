"""MinIO and SeaweedFS from conda-forge, with boto3 from PyPI as their client. They listen on loopback and contact nobody."""

import json
import os
import sys
from pathlib import Path

import conda_forge
import pypi
from harness import Background, free_port, listens, patient, wait_until

BOTO3 = "boto3~=1.43"
KEY, SECRET = "builder", "builder-secret"


def s3_client(url):
    """boto3 with its usual behaviour, but without the files, variables and proxies of the user who runs the tests."""
    folder = str(pypi.installed([BOTO3]))
    if folder not in sys.path:
        sys.path.insert(0, folder)
    import boto3
    import botocore.config
    import botocore.session
    session = botocore.session.Session(session_vars={
        "profile": (None, None, None, None), "config_file": (None, None, os.devnull, None),
        "credentials_file": (None, None, os.devnull, None)})
    return boto3.Session(KEY, SECRET, region_name="us-east-1", botocore_session=session).client(
        "s3", endpoint_url=url, config=botocore.config.Config(proxies={}, defaults_mode="legacy", read_timeout=patient(120)))


class RealStore(Background):
    """`environment` is for programs that use the store, and `client` reaches it directly."""

    def __init__(self, space, name, arguments, variables):
        self.url = f"http://127.0.0.1:{self.port}"
        home = {"PATH": os.environ["PATH"], "HOME": str(space)}
        self.environment = {**home, "AWS_ACCESS_KEY_ID": KEY, "AWS_SECRET_ACCESS_KEY": SECRET}
        self.client = s3_client(self.url)
        super().__init__(space, name, arguments, env={**home, **variables}, cwd=space.path)
        space.own(self)
        wait_until(lambda: listens(self.port), f"the start of {name}", 120, log=self.log)
        self.last_refusal = None
        wait_until(self._answers, lambda: f"the first answer of {name} ({self.last_refusal})", 120, log=self.log)

    def _answers(self):
        try:
            return self.client.list_buckets()
        except self.client.exceptions.ClientError as refusal:
            self.last_refusal = refusal
            return False


class MinIO(RealStore):
    def __init__(self, space, **variables):
        self.port = free_port()
        super().__init__(space, "minio", [
            conda_forge.installed("minio-server") / "bin/minio", "server", "--address", f"127.0.0.1:{self.port}", space / "minio"],
            {"MINIO_UPDATE": "off", "MINIO_BROWSER": "off", "MINIO_ROOT_USER": KEY, "MINIO_ROOT_PASSWORD": SECRET, **variables})


class SeaweedFS(RealStore):
    def __init__(self, space):
        self.port = free_port()
        (space / "weed").mkdir()
        (space / "users.json").write_text(json.dumps({"identities": [{
            "name": KEY, "credentials": [{"accessKey": KEY, "secretKey": SECRET}], "actions": ["Admin"]}]}))
        self.grpc = {part: free_port() for part in ("master", "volume", "filer", "s3")}
        ports = [f"-{part}.port={free_port()}" for part in ("master", "volume", "filer")]
        ports += [f"-{part}.port.grpc={port}" for part, port in self.grpc.items()]
        super().__init__(space, "seaweedfs", [
            conda_forge.installed("seaweedfs=4") / "bin/weed", "server", f"-dir={space}/weed", "-ip=127.0.0.1",
            "-ip.bind=127.0.0.1", "-master.telemetry=false", "-master.volumeSizeLimitMB=256", "-volume.max=200", *ports,
            f"-filer.localSocket={space}/filer.sock", "-s3", f"-s3.port={self.port}",
            "-s3.port.iceberg=0", f"-s3.localSocket={space}/s3.sock", f"-s3.config={space}/users.json"], {"TMPDIR": str(space)})

    def stop(self):
        super().stop()
        # No flag moves these sockets.
        for part, port in self.grpc.items():
            Path(f"/tmp/seaweedfs-{part}-grpc-{port}.sock").unlink(missing_ok=True)

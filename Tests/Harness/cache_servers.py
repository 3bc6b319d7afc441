"""Web servers that store uploads as files, on a port of their own, and a node with the package's settings."""

import contextlib
import http.client
import json
import os
import shutil

import yaml
from debian_programs import of_this_release
from harness import READY, Background, SidecarPorts, free_port, leasehold, listens, run, wait_until
from shipped import CONFIG

# Apache refuses to serve as root.
SERVER_USER = 65_534 if os.geteuid() == 0 else os.geteuid()


class WebServer:
    """Serves the folder `root` at /cache."""

    def __init__(self, space, root):
        self.space, self.root, self.port = space, root, free_port()
        self.url = f"http://127.0.0.1:{self.port}/cache"

    def launch(self, name, command):
        self.process = self.space.own(Background(self.space, name, command))
        wait_until(lambda: listens(self.port), f"the start of {name}", log=self.process.log)

    def request(self, method, key, body=None):
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=60)) as connection:
            connection.request(method, f"/cache/{key}", body)
            answer = connection.getresponse()
            return answer.status, answer.read()

    def put(self, key, content=b"x"):
        status = self.request("PUT", key, content)[0]
        if status not in (201, 204):
            raise AssertionError(f"PUT {key}: {status}\n{self.process.text()[-1_000:]}")

    def make_folders(self, *folders):
        """As the administrator does."""
        for folder in folders:
            path = self.root
            for name in folder.split("/"):
                path /= name
                path.mkdir(exist_ok=True)
                os.chown(path, SERVER_USER, -1)

    def files(self):
        """The time of the write for each key. Asking is not a use."""
        found = {}
        for folder, folders, names in os.walk(self.root):
            folders[:] = [name for name in folders if name != ".leasehold-trash"]
            for name in names:
                with contextlib.suppress(FileNotFoundError):
                    found[os.path.relpath(f"{folder}/{name}", self.root)] = os.stat(f"{folder}/{name}").st_mtime_ns
        return found


class ShippedNginx(WebServer):
    """The package's site, apart from its port and its paths."""

    def __init__(self, space, root, temporary=None):
        super().__init__(space, root)
        site = (CONFIG / "nginx-cache.conf").read_text()
        site = site.replace(":8080;", f":{self.port};").replace("/var/cache/leasehold/ccache", str(root))
        paths = {kind: space / kind for kind in ("proxy", "fastcgi", "uwsgi", "scgi")}
        paths["client_body"] = temporary or space / "body"
        temporaries = " ".join(f"{kind}_temp_path {path};" for kind, path in paths.items())
        (space / "nginx.conf").write_text(
            f"daemon off; master_process off; pid {space}/nginx.pid; user root;\n"
            f"events {{ }}\nhttp {{ access_log off; {temporaries}\n{site}\n}}\n")
        self.launch("nginx", ["nginx", "-e", "stderr", "-c", space / "nginx.conf"])


class Apache(WebServer):
    """Debian's Apache with mod_dav, which makes no folder for an upload."""

    def __init__(self, space, root):
        super().__init__(space, root)
        programs = of_this_release(["apache2-bin", "libapr1", "libaprutil1"])
        own = space / "apache"
        own.mkdir()
        os.chmod(space.path, 0o755)
        for folder in (own, root):
            os.chown(folder, SERVER_USER, -1)
        modules = "".join(
            f"LoadModule {name}_module {programs}/usr/lib/apache2/modules/mod_{name}.so\n"
            for name in ("mpm_event", "authz_core", "alias", "dav", "dav_fs"))
        (own / "httpd.conf").write_text(f"""{modules}
            ServerName localhost
            Listen 127.0.0.1:{self.port}
            User #{SERVER_USER}
            Group #{SERVER_USER}
            PidFile {own}/pid
            ErrorLog {own}/error.log
            DocumentRoot {own}
            DavLockDB {own}/locks
            Alias /cache {root}
            <Directory {root}>
              Dav On
              Require all granted
            </Directory>
            """)
        (libraries,) = (programs / "usr/lib").glob("*-linux-gnu")
        # Apache loads the driver of its lock database after it has changed its user.
        shutil.copytree(libraries / "apr-util-1", own / "apr-util-1")
        self.launch("apache", [
            "env", f"LD_LIBRARY_PATH={own}:{libraries}", programs / "usr/sbin/apache2", "-d", own, "-f", own / "httpd.conf",
            "-DFOREGROUND"])


class ShippedNode(SidecarPorts):
    """The node of the package, apart from its paths and from `changes` to the settings of its cache."""

    def __init__(self, space, root, **changes):
        self.space, self.starts, self.prefix = space, 0, []
        self.api_path, self.events_path = space / "api.sock", space / "events.sock"
        text = (CONFIG / "leasehold.yaml").read_text().replace("/var/cache/leasehold/ccache", str(root))
        self.settings = yaml.safe_load(text.replace("/var/lib/leasehold", f"{space}/data").replace("/run/leasehold", str(space)))
        self.cache = self.settings["sidecar"]["caches"]["ccache"]
        self.cache |= changes

    def start(self):
        self.starts += 1
        (self.space / "node.yaml").write_text(yaml.safe_dump(self.settings))
        self.process = self.space.own(Background(
            self.space, f"node-{self.starts}", [*self.prefix, leasehold(), "node", "--config-file", self.space / "node.yaml"]))
        self.log = self.process.log
        wait_until(lambda: READY in self.process.text() and self.serves(), "the node's start", log=self.log)
        return self

    def wait_for_janitor(self):
        wait_until(lambda: "janitor-ccache is connected" in str(self.findings()), "the janitor", log=self.log)
        return self

    def command(self, *arguments):
        return run(leasehold(), *arguments, "--api", f"unix:{self.api_path}", input="")

    def findings(self):
        return json.loads(self.command("doctor", "--json").stdout)["findings"]

    def faults(self):
        return [f"{one['text']} → {one.get('remedy')}" for one in self.findings() if one["mark"] == "fault"]

"""Debian's dockerd and podman, each in namespaces of its own, with an empty /run and a small disk.

`Docker` and `Podman` are the current versions, and `OlderDocker` and `OlderPodman` those of the machine's release. Every command
runs inside the namespaces, where the engines' usual sockets belong to the test.
"""

import contextlib
import io
import json
import os
import shutil
import signal
import subprocess
import tarfile
import tempfile
import unittest
from pathlib import Path

import debian_programs
from harness import Background, UnixHTTP, patient, wait_until
from privileges import require_namespaces

PACKAGES = ["docker.io", "docker-cli", "docker-buildx", "containerd", "crun", "busybox-static", "podman", "conmon",
            "netavark", "docker-registry"]
OLDER_PACKAGES = ["docker.io", "containerd", "crun", "libyajl2", "busybox-static", "podman", "conmon", "libgpgme11", "libsubid4",
                  "docker-registry"]
REGISTRY = "127.0.0.1:5000"
UNSHARE = ["unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]

# The first process of the namespaces. The engines write to /etc, /opt and /var/lib, and must not change the machine's cgroups.
PREPARATION = """
set -e
ip link set lo up
mount -t tmpfs none /run
for folder in /etc /opt /var/lib; do
  mkdir -p /run/upper$folder /run/scratch$folder
  mount -t overlay -o lowerdir=$folder,upperdir=/run/upper$folder,workdir=/run/scratch$folder none $folder
done
for group in $(findmnt -rn -t cgroup,cgroup2 -o TARGET); do mount -o remount,bind,ro $group; done
# The engines are giving up cgroups v1. Where the machine has both versions, they see only the second.
if mountpoint -q /sys/fs/cgroup/unified; then mount --bind /sys/fs/cgroup/unified /sys/fs/cgroup; fi
if [ $4 = tmpfs ]; then
  mount -t tmpfs -o size=$2M,mode=755 none $1
else
  truncate -s $2M $1.image
  mkfs.$4 -q $1.image
  mount -o loop $1.image $1
fi
# podman searches the lists of all packages whenever it is asked for its version.
if [ -d /var/lib/dpkg ]; then mount -t tmpfs none /var/lib/dpkg; fi
mkdir -p /run/bin /etc/containers
rm -rf /etc/docker
# The programs' libraries lie over the machine's. A newer library also serves the machine's own programs.
for folder in /usr/lib/*-linux-gnu; do
  if [ -d $3$folder ]; then mount -t overlay -o lowerdir=$3$folder:$folder none $folder; fi
done
printf '#!/bin/sh\\nexec crun --cgroup-manager=disabled "$@"\\n' > /run/bin/runc
chmod +x /run/bin/runc
echo prepared
while :; do sleep 3600; done
"""


def unique_content(kilobytes):
    """The containerd store also keeps each layer compressed. This content then takes the same space in every store."""
    return os.urandom(16).ljust(kilobytes << 10, b"\0")


class Engine:
    """`disk` is a file system that exists only in the namespaces. `socket` can also be reached from outside."""

    name = ""
    is_current = True

    def __init__(self, space, megabytes=256, file_system="tmpfs"):
        require_namespaces()
        self.space = space
        self.files = debian_programs.of_unstable(PACKAGES) if self.is_current else debian_programs.of_this_release(OLDER_PACKAGES)
        self.daemon = None
        self.registry = None
        self.disk, self.socket = space / "disk", space / "engine.sock"
        self.address = f"unix://{self.socket}"
        self.disk.mkdir()
        preparation = ["bash", "-c", PREPARATION, "-", self.disk, megabytes, self.files, file_system]
        self.holder = space.own(Background(space, "namespaces", [*UNSHARE, *preparation]))
        wait_until(lambda: "prepared" in self.holder.text() or self.holder.process.poll() is not None, "the namespaces")
        if "prepared" not in self.holder.text():
            raise unittest.SkipTest(f"the namespaces cannot be prepared here: {self.holder.text().strip()}")
        pid = self.holder.process.pid
        self.first_process = int(Path(f"/proc/{pid}/task/{pid}/children").read_text())
        path = f"/run/bin:{self.files}/usr/bin:{self.files}/usr/sbin:/usr/sbin:/usr/bin:/sbin:/bin"
        enter = ["nsenter", f"--target={self.first_process}", "--mount", "--net"]
        # Without the namespace of processes, nsenter does not fork, so signals reach the program. It needs a /proc that has it.
        self.beside = [*enter, "unshare", "--mount-proc"]
        self.inside = [*enter, "--pid", "env", "-i", f"PATH={path}", "HOME=/run/user", f"DOCKER_HOST={self.address}"]
        space.own(self)

    def stop(self):
        """The end of the first process ends all others, and with them the mounts."""
        for program in (self.daemon, self.registry):
            if program and program.process.poll() is None:
                program.process.expect_signals(signal.SIGKILL)
        self.holder.process.kill()
        self.holder.process.wait()

    def outside(self, path):
        """A path of the namespaces, as this process reaches it."""
        return Path(f"/proc/{self.first_process}/root{path}")

    def free_bytes(self):
        return shutil.disk_usage(self.outside(self.disk)).free

    def shell(self, *arguments, input=None, check=True):
        done = subprocess.run([str(word) for word in [*self.inside, *arguments]], input=input or b"", capture_output=True,
                              timeout=patient(120))
        if check and done.returncode != 0:
            raise AssertionError(f"{arguments}:\n{done.stdout.decode()}{done.stderr.decode()}")
        return done.stdout.decode().strip()

    def __call__(self, *arguments, **options):
        """Runs the engine's own command."""
        return self.shell(self.name, *arguments, **options)

    def call(self, method, path, body=None):
        connection = UnixHTTP(self.socket, patient(60))
        try:
            connection.request(method, path, body, {"content-type": "application/json"})
            answer = connection.getresponse()
            text = answer.read()
        finally:
            connection.close()
        if answer.status >= 300:
            raise AssertionError(f"{method} {path}: {answer.status} {text}")
        return text

    def get(self, path):
        # podman fails if something is removed while it makes its answer.
        for _ in range(5):
            with contextlib.suppress(AssertionError):
                return json.loads(self.call("GET", path))
        return json.loads(self.call("GET", path))

    def start(self):
        command = ["sh", "-c", 'echo $$ > /run/engine.pid; exec "$@"', "-", *self.daemon_command()]
        self.daemon = self.space.own(Background(self.space, self.name, [*self.inside, *command]))

        def answers():
            try:
                return self.call("GET", "/_ping")
            except OSError:
                return False

        wait_until(answers, f"the start of {self.name}", 60, log=self.daemon.log)
        return self

    def daemon_command(self):
        raise NotImplementedError

    def stop_daemon(self):
        self.daemon.process.expect_signals(signal.SIGTERM)
        self.shell("sh", "-c", "kill $(cat /run/engine.pid)")
        self.daemon.process.wait(60)

    def start_registry(self):
        settings = self.space / "registry.yaml"
        storage = {"filesystem": {"rootdirectory": str(self.space / "registry")}}
        settings.write_text(json.dumps({"version": "0.1", "http": {"addr": REGISTRY}, "storage": storage}))
        self.registry = self.space.own(Background(self.space, "registry", [*self.inside, "docker-registry", "serve", settings]))
        wait_until(lambda: "listening on" in self.registry.text(), "the registry", log=self.registry.log)

    def make(self, name, kilobytes=1, runs=False):
        """Imports an image of one layer that no other has. With `runs`, it has a shell."""
        files = {"data": unique_content(kilobytes)}
        if runs:
            files |= {"bin/sh": next(self.files.glob("**/bin/busybox")).read_bytes()}
        archive = io.BytesIO()
        with tarfile.open(fileobj=archive, mode="w") as tar:
            for path, content in files.items():
                member = tarfile.TarInfo(path)
                member.size, member.mode = len(content), 0o755
                tar.addfile(member, io.BytesIO(content))
        self.load(name, archive.getvalue())
        return name

    def load(self, name, archive):
        self("import", "-", name, input=archive)

    def use(self, name):
        self("run", "--rm", "--network", "none", name, "/bin/sh", "-c", ":")

    def create(self, image, volume=None):
        """Makes a container, which does not run. Returns its ID."""
        host = {"NetworkMode": "none", "Binds": [f"{volume}:/v"] if volume else []}
        settings = {"Image": image, "Cmd": ["/bin/sh"], "HostConfig": host}
        return json.loads(self.call("POST", "/containers/create", json.dumps(settings)))["Id"]

    def touch(self, image, volume=None):
        """The quickest life of a container."""
        self.call("DELETE", f"/containers/{self.create(image, volume)}")

    def use_volume(self, image, volume):
        """The quickest use of a volume. Docker mounts it only for a container that runs."""
        if self.name == "podman":
            self.touch(image, volume)
        else:
            self("run", "--rm", "--network", "none", "--volume", f"{volume}:/v", image, "/bin/sh", "-c", ":")

    def make_volume(self, name):
        self("volume", "create", "--label", "original=yes", name)

    def original_volumes(self):
        """A container makes a missing volume again, but without the label of `make_volume`."""
        return {volume["Name"] for volume in self.get("/volumes")["Volumes"] if "original" in (volume["Labels"] or {})}

    def build(self, name, recipe, buildkit=False, kilobytes=1, flags=(), check=True):
        """Without a name, the flags have to say what becomes of the image."""
        with tempfile.TemporaryDirectory(dir=self.space.path) as folder:
            Path(folder, "Dockerfile").write_text(recipe)
            Path(folder, "file").write_bytes(unique_content(kilobytes))
            variables = [f"DOCKER_BUILDKIT={int(buildkit)}", "BUILDAH_ISOLATION=chroot"]
            self.shell("env", *variables, self.name, "build", *(["-t", name] if name else []), *flags, folder, check=check)
        return name

    def id(self, name):
        return self.get(f"/images/{name}/json")["Id"]

    def ids(self):
        return {image["Id"] for image in self.get("/images/json?all=1")}

    def names(self):
        """The names of all images, without what the engine adds to a short one."""
        tags = [tag for image in self.get("/images/json") for tag in image["RepoTags"] or []]
        tags = [tag for tag in tags if tag != "<none>:<none>" and "@" not in tag]
        return {tag.removeprefix("localhost/").removeprefix("docker.io/library/").removesuffix(":latest") for tag in tags}

    def volumes(self):
        return {volume["Name"] for volume in self.get("/volumes")["Volumes"] or []}


class Docker(Engine):
    name = "docker"

    def load(self, name, archive):
        self.call("POST", f"/images/create?fromSrc=-&repo={name}", archive)

    def daemon_command(self):
        if self.is_current:
            self.choose_containerd_store()
        return ["dockerd", "--data-root", self.disk / "docker", "-H", self.address, "-H", "unix:///run/docker.sock", "--group=0",
                "--iptables=false", "--ip-forward=false", "--ip-masq=false", "--bridge=none"]

    def choose_containerd_store(self):
        settings = self.outside("/etc/docker")
        settings.mkdir(exist_ok=True)
        (settings / "daemon.json").write_text(json.dumps({"features": {"containerd-snapshotter": True}}))
        plugins = self.outside("/run/user/.docker")
        plugins.mkdir(parents=True, exist_ok=True)
        (plugins / "config.json").write_text(json.dumps({"cliPluginsExtraDirs": [f"{self.files}/usr/libexec/docker/cli-plugins"]}))


class Podman(Engine):
    name = "podman"

    def manifest_lists(self):
        """Their names, as `names` would have them."""
        lists = self.get('/v4.0.0/libpod/images/json?all=1&filters={"manifest":["true"]}')
        return {tag.removeprefix("localhost/") for found in lists for tag in found["RepoTags"] or []}

    def daemon_command(self):
        settings = self.outside("/etc/containers")
        (settings / "policy.json").write_text('{"default": [{"type": "insecureAcceptAnything"}]}')
        (settings / "registries.conf").write_text(f'[[registry]]\nlocation = "{REGISTRY}"\ninsecure = true\n')
        (settings / "storage.conf").write_text(
            f'[storage]\ndriver = "overlay"\ngraphroot = "{self.disk}/podman"\nrunroot = "/run/containers"\n')
        (settings / "containers.conf").write_text(f"""
            [containers]
            cgroups = "disabled"
            netns = "none"
            default_ulimits = []
            [engine]
            events_logger = "file"
            cgroup_manager = "cgroupfs"
            lock_type = "file"
            runtime = "crun"
            helper_binaries_dir = ["{self.files}/usr/lib/podman", "{self.files}/usr/libexec/podman"]
            conmon_path = ["{self.files}/usr/bin/conmon"]
            [engine.runtimes]
            crun = ["{self.files}/usr/bin/crun"]
        """)
        self.shell("sh", "-c", f"mkdir -p /run/podman && ln -sf {self.socket} /run/podman/podman.sock")
        return ["podman", "system", "service", "--time=0", self.address]


class OlderDocker(Docker):
    is_current = False


class OlderPodman(Podman):
    is_current = False

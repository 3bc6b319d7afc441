"""Runs the containers of a Kubernetes manifest as plain processes, with their commands, users, mounts and names.

Each container has the machine's files below a root of its own, and the variables of Config/Containerfile."""

import json
import os
import shlex
import shutil

import yaml
from harness import Background, leasehold, run, wait_until
from privileges import require_namespaces
from shipped import CONFIG, image_instructions

NETWORK = "10.77.0"
BLOB_MEGABYTES = 40


def check(*command):
    done = run(*command)
    if done.returncode != 0:
        raise AssertionError(f"{command}: {done.returncode}\n{done.stdout}{done.stderr}")
    return done.stdout


class Projection:
    """A ConfigMap or a Secret as a kubelet mounts it: it changes all files at once, by the link `..data`."""

    def __init__(self, folder, files):
        self.folder, self.version = folder, 0
        self.change(files)
        for name in files:
            (folder / name).symlink_to(f"..data/{name}")

    def change(self, files):
        self.files = files
        self.version += 1
        (self.folder / f"..{self.version}").mkdir(parents=True)
        for name, text in files.items():
            (self.folder / f"..{self.version}" / name).write_text(text)
        (self.folder / "..next").symlink_to(f"..{self.version}")
        (self.folder / "..next").replace(self.folder / "..data")


class SmallVolume:
    def __init__(self, folder):
        self.folder = folder
        check("mount", "-t", "tmpfs", "-o", f"size={BLOB_MEGABYTES}M", "none", folder)

    def stop(self):
        check("umount", "--lazy", self.folder)


class Network:
    """A namespace with a bridge. `hosts` are the names of its pods."""

    def __init__(self, space, hosts):
        require_namespaces()
        self.space = space
        self.addresses = {host: f"{NETWORK}.{10 + number}" for number, host in enumerate(hosts)}
        self.holder = self.namespace("network")
        self.inside = ["nsenter", f"--target={self.holder}", "--net"]
        check(*self.inside, "sh", "-ec", f"ip link add hub up type bridge; ip address add {NETWORK}.1/24 dev hub")

    def namespace(self, name):
        script = "ip link set lo up; echo ready; exec sleep infinity"
        holder = self.space.own(Background(self.space, f"net-{name}", ["unshare", "--net", "sh", "-ec", script]))
        wait_until(lambda: "ready" in holder.text(), "a network namespace", log=holder.log)
        return holder.process.pid

    def join(self, host):
        """Returns a process in a new namespace with the address of this host."""
        pid = self.namespace(host)
        check(*self.inside, "ip", "link", "add", f"p{pid}", "up", "master", "hub", "type", "veth", "peer", "eth0", "netns", pid)
        check("nsenter", f"--target={pid}", "--net", "sh", "-ec",
              f"ip address add {self.addresses[host]}/24 dev eth0; ip link set eth0 up")
        return pid


class Manifest:
    def __init__(self, space, name, hosts, projections):
        """`projections`: the files of the Secrets and ConfigMaps that the manual makes with commands."""
        self.space, self.network = space, Network(space, hosts)
        self.documents = list(yaml.safe_load_all((CONFIG / name).read_text()))
        shipped = {one["metadata"]["name"]: one["data"] for one in self.documents if one["kind"] == "ConfigMap"}
        self.projections = {name: Projection(space / f"files-{name}", files) for name, files in (shipped | projections).items()}

    def pod(self, workload, name, host=None):
        (document,) = [
            one for one in self.documents if one["kind"] in ("StatefulSet", "Deployment") and one["metadata"]["name"] == workload]
        return Pod(self, document["spec"]["template"], name, host or name)


class Pod:
    def __init__(self, manifest, template, name, host):
        self.manifest, self.space, self.name, self.template = manifest, manifest.space, name, template
        self.address = manifest.network.addresses[host]
        self.network = manifest.network.join(host)
        self.containers = {one["name"]: one for one in template["spec"].get("initContainers", []) + template["spec"]["containers"]}
        self.processes, self.starts = {}, 0

    def volume(self, name):
        source = next((one for one in self.template["spec"]["volumes"] if one["name"] == name), {})
        if "configMap" in source or "secret" in source:
            return self.manifest.projections[source.get("configMap", {}).get("name") or source["secret"]["secretName"]].folder
        folder = self.space / (source.get("persistentVolumeClaim", {}).get("claimName") or f"{name}-{self.name}")
        if not folder.exists():
            folder.mkdir()
            if name == "blobs":
                self.space.own(SmallVolume(folder))
            (folder / "lost+found").mkdir()
            os.chown(folder, 0, self.template["spec"]["securityContext"]["fsGroup"])
            folder.chmod(0o2775)
        return folder

    def lose(self, volume):
        shutil.rmtree(self.volume(volume))

    def command(self, name, words):
        """The command line that runs `words` with the user and the mounts of this container."""
        container, image = self.containers[name], image_instructions()
        user = container["securityContext"].get("runAsUser", image["USER"].split(":")[0])
        group = self.template["spec"]["securityContext"]["fsGroup"]
        top = self.space / "roots"
        top.mkdir(exist_ok=True)
        root = f"{top}/root"
        hosts = "".join(f"{address} {host}\n" for host, address in self.manifest.network.addresses.items())
        mounts = "".join(
            f"mkdir -p {root}{mount['mountPath']}; mount --bind {self.volume(mount['name'])} {root}{mount['mountPath']}\n"
            for mount in container["volumeMounts"])
        script = f"""
            mount -t tmpfs none {top}; mkdir {top}/upper {top}/work {root}
            mount -t overlay -o lowerdir=/,upperdir={top}/upper,workdir={top}/work none {root}
            mount -t proc none {root}/proc; mount --bind /dev {root}/dev; mount -t tmpfs none {root}/dev/shm
            touch {root}/usr/bin/leasehold; mount --bind {os.path.realpath(leasehold())} {root}/usr/bin/leasehold
            printf %s {shlex.quote(hosts)} >{root}/etc/hosts; echo hosts: files >{root}/etc/nsswitch.conf
            {mounts}
            mount -o remount,bind,ro {root}
            exec chroot --userspec={user}:{group} {root} env -i PATH=/usr/bin HOSTNAME={self.name} {image['ENV']} "$@"
        """
        return ["nsenter", f"--target={self.network}", "--net", "unshare", "--mount", "sh", "-ec", script, "-", *words]

    def start(self):
        self.starts += 1
        for name, container in self.containers.items():
            words = (container.get("command") or json.loads(image_instructions()["ENTRYPOINT"])) + container.get("args", [])
            process = Background(self.space, f"{self.name}-{name}-{self.starts}", self.command(name, words))
            self.processes[name] = self.space.own(process)
        return self

    def stop(self):
        for process in reversed(self.processes.values()):
            process.stop()

    @property
    def log(self):
        return self.processes["leasehold"].log

    def leasehold(self, *arguments):
        """As `kubectl exec` runs it."""
        return run(*self.command("leasehold", ["leasehold", *arguments]))

    def curl(self, port, path, *options):
        """From the network, as a kubelet or another pod asks."""
        return run(*self.manifest.network.inside, "curl", "-fsS", "--noproxy", "*", *options, f"http://{self.address}:{port}{path}")

    def wait_until_ready(self):
        for container in self.containers.values():
            for probe in (container[name] for name in ("startupProbe", "readinessProbe", "livenessProbe") if name in container):
                if "exec" in probe:
                    words = self.command(container["name"], probe["exec"]["command"])
                    wait_until(lambda: run(*words).returncode == 0, f"{probe} of {self.name}", 60, log=self.log)
                    continue
                (kind,) = {"httpGet", "tcpSocket"} & set(probe)
                passes = (0,) if kind == "httpGet" else (0, 22)
                wait_until(lambda: self.curl(probe[kind]["port"], probe[kind].get("path", "/")).returncode in passes,
                           f"{probe} of {self.name}", 60, log=self.processes[container["name"]].log)
        return self

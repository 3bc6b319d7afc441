"""A real Kubernetes of one node, in namespaces and cgroups of its own, without a network to the outside or a registry."""

import json
import os
import unittest
from pathlib import Path

import conda_forge
import debian_programs
from debian_package import output
from harness import Background, leasehold, run, wait_until

FOLDER = Path(__file__).resolve().parent
PACKAGES = ["containerd", "runc", "containernetworking-plugins", "tini", "nftables", "iptables", "conntrack", "libnftables1",
            "libnftnl11", "libxtables12", "libip4tc2", "libip6tc2", "libnetfilter-conntrack3", "libnfnetlink0", "libjansson4"]
PROGRAMS = ["kubernetes-server=1.34", "kubernetes-client=1.34", "kubernetes-node=1.34", "etcd"]
HIERARCHIES = ["cpu", "cpuacct", "cpuset", "memory", "devices", "freezer", "blkio", "pids", "name=systemd"]
NODE, PODS, SERVICES = "10.244.0.1", "10.244.0.0/24", "10.96.0.0/24"
VOLUMES = 24
VOLUME_MEGABYTES = 200
COMMAND_SECONDS = 600


class Groups:
    """A child of the present cgroup in each hierarchy."""

    def __init__(self):
        own = dict(line.split(":", 2)[1:] for line in Path("/proc/self/cgroup").read_text().splitlines())
        if set(HIERARCHIES) - set(own):
            raise unittest.SkipTest("the test's kubelet needs cgroups v1, each controller in a hierarchy of its own")
        self.folders = [Path(f"/sys/fs/cgroup/{name.removeprefix('name=')}{own[name]}/lh-{os.getpid()}") for name in HIERARCHIES]
        for folder in self.folders:
            folder.mkdir()
            for name in ("cpuset.cpus", "cpuset.mems"):
                if (folder / name).exists():
                    (folder / name).write_text((folder.parent / name).read_text())
        entering = "".join(f"echo $$ >{folder}/cgroup.procs; " for folder in self.folders)
        self.enter = ["sh", "-ec", entering + 'exec "$@"', "-"]

    def stop(self):
        wait_until(lambda: run("find", *self.folders, "-depth", "-type", "d", "-delete").returncode == 0
                   or not any(folder.exists() for folder in self.folders), "the end of the cgroups")


class Kubernetes:
    def __init__(self, space, images):
        """`images`: an archive of `docker save`."""
        self.space = space
        programs = ":".join(f"{conda_forge.installed(name)}/bin" for name in PROGRAMS)
        groups = space.own(Groups())
        unshare = ["unshare", "--net", "--mount", "--pid", "--uts", "--ipc", "--cgroup", "--fork", "--kill-child", "--mount-proc"]
        self.box = space.own(Background(space, "box", [
            *groups.enter, *unshare, FOLDER / "kubernetes_box", space / "box", debian_programs.of_this_release(PACKAGES),
            *HIERARCHIES]))
        space.own(self)
        wait_until(lambda: "prepared" in self.box.text(), "the namespaces", 30, log=self.box.log)
        pid = self.box.process.pid
        first = Path(f"/proc/{pid}/task/{pid}/children").read_text().strip()
        (space / "bin").mkdir()
        (space / "bin/leasehold").symlink_to(os.path.abspath(leasehold()))
        self.inside = [
            *groups.enter, "nsenter", f"--target={first}", "-m", "-n", "-p", "-u", "-i", "-C", "env", "-i", f"--chdir={space.path}",
            f"PATH={space}/bin:/usr/sbin:/usr/bin:{programs}", f"HOME={space.path}", f"KUBECONFIG={space}/kubeconfig"]
        self.write_credentials()
        self.start_control_plane()
        self.start_node(images)
        self.make_volumes()
        self.shell("kubectl label namespace default pod-security.kubernetes.io/enforce=restricted")

    def stop(self):
        self.box.process.kill()
        self.box.process.wait()

    def shell(self, commands):
        return output(*self.inside, "bash", "-ec", commands, seconds=COMMAND_SECONDS)

    def attempt(self, commands):
        return run(*self.inside, "bash", "-ec", commands, timeout=COMMAND_SECONDS)

    def launch(self, name, *arguments):
        return self.space.own(Background(self.space, Path(name).name, [*self.inside, name, *arguments]))

    def wait(self, command, process):
        wait_until(lambda: self.attempt(command).returncode == 0, command, 60, 0.5, log=process.log)

    def write(self, name, value):
        (self.space / name).write_text(json.dumps(value))
        return self.space / name

    def write_credentials(self):
        """One certificate is the authority, the server's and every client's."""
        self.certificate, self.key = self.space / "kubernetes.crt", self.space / "kubernetes.key"
        self.shell(f"openssl req -x509 -newkey rsa:2048 -nodes -keyout {self.key} -out {self.certificate} "
                   f"-subj /O=system:masters/CN=admin -addext subjectAltName=IP:127.0.0.1,IP:{NODE}")
        files = {"client-certificate": str(self.certificate), "client-key": str(self.key)}
        self.configuration = self.write("kubeconfig", {
            "apiVersion": "v1", "kind": "Config", "current-context": "test", "users": [{"name": "test", "user": files}],
            "clusters": [{"name": "test", "cluster": {
                "server": "https://127.0.0.1:6443", "certificate-authority": str(self.certificate)}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}]})

    def start_control_plane(self):
        certificate, key = self.certificate, self.key
        self.launch("etcd", f"--data-dir={self.space}/etcd", "--unsafe-no-fsync")
        server = self.launch(
            "kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", "--bind-address=127.0.0.1", f"--advertise-address={NODE}",
            "--endpoint-reconciler-type=none", "--authorization-mode=RBAC", f"--service-cluster-ip-range={SERVICES}",
            "--kubelet-preferred-address-types=InternalIP", "--service-account-issuer=https://test",
            f"--service-account-key-file={key}", f"--service-account-signing-key-file={key}", f"--tls-cert-file={certificate}",
            f"--tls-private-key-file={key}", f"--client-ca-file={certificate}", f"--kubelet-client-certificate={certificate}",
            f"--kubelet-client-key={key}", "--disable-admission-plugins=TaintNodesByCondition")
        self.wait("kubectl get --raw /readyz", server)
        common = [f"--kubeconfig={self.configuration}", "--secure-port=0", "--leader-elect=false"]
        # Load must not evict a pod.
        manager = self.launch(
            "kube-controller-manager", *common, f"--root-ca-file={certificate}", f"--service-account-private-key-file={key}",
            "--controllers=*,-node-lifecycle-controller,-taint-eviction-controller", f"--flex-volume-plugin-dir={self.space}/flex")
        self.launch("kube-scheduler", *common)
        self.launch(FOLDER / "cluster_names", certificate, key)
        self.wait("kubectl get serviceaccount default", manager)

    def start_node(self, images):
        (self.space / "cni").mkdir()
        self.write("cni/test.conf", {
            "cniVersion": "0.4.0", "name": "test", "type": "bridge", "bridge": "cni0", "isGateway": True, "hairpinMode": True,
            "ipam": {"type": "host-local", "subnet": PODS, "routes": [{"dst": SERVICES}]}})
        (self.space / "containerd.toml").write_text(f"""version = 2
            [plugins."io.containerd.grpc.v1.cri"]
            sandbox_image = "localhost/pause:1"
            restrict_oom_score_adj = true
            disable_apparmor = true
            cni = {{bin_dir = "/usr/lib/cni", conf_dir = "{self.space}/cni"}}
        """)
        self.wait("ctr version", self.launch("containerd", "--config", self.space / "containerd.toml"))
        self.shell(f"ctr -n k8s.io images import {images}")
        signals = ["memory.available", "nodefs.available", "nodefs.inodesFree", "imagefs.available", "imagefs.inodesFree"]
        settings = self.write("kubelet.json", {
            "apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration", "cgroupDriver": "cgroupfs",
            "failSwapOn": False, "oomScoreAdj": 0, "maxOpenFiles": 20_000, "makeIPTablesUtilChains": False,
            "evictionHard": dict.fromkeys(signals, "0%"), "imageGCHighThresholdPercent": 100, "resolvConf": "",
            "clusterDNS": [NODE], "clusterDomain": "cluster.local", "healthzPort": 0, "syncFrequency": "5s",
            "containerRuntimeEndpoint": "unix:///run/containerd/containerd.sock", "volumePluginDir": f"{self.space}/flex",
            "authentication": {"x509": {"clientCAFile": str(self.certificate)}, "webhook": {"enabled": False}},
            "authorization": {"mode": "AlwaysAllow"}})
        kubelet = self.launch("kubelet", f"--config={settings}", f"--kubeconfig={self.configuration}", f"--node-ip={NODE}")
        self.launch(
            "kube-proxy", f"--kubeconfig={self.configuration}", "--proxy-mode=nftables", "--conntrack-max-per-core=0",
            "--conntrack-tcp-timeout-established=0", "--conntrack-tcp-timeout-close-wait=0", "--oom-score-adj=0",
            f"--cluster-cidr={PODS}")
        self.wait("kubectl wait --for=condition=Ready node/box --timeout=1s", kubelet)

    def make_volumes(self):
        """Small new disks with ext4, which state a large size. None is used twice."""
        volumes = []
        for number in range(VOLUMES):
            path = self.space / f"volume-{number}"
            self.shell(f"mkdir {path}; mkfs.ext4 -q {path}.image {VOLUME_MEGABYTES}M; mount -o loop {path}.image {path}")
            here = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "Exists"}]}
            volumes.append({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": path.name}, "spec": {
                "capacity": {"storage": "100Gi"}, "accessModes": ["ReadWriteOnce"], "local": {"path": str(path)},
                "nodeAffinity": {"required": {"nodeSelectorTerms": [here]}}}})
        self.shell(f"kubectl apply -f {self.write('volumes.json', {'apiVersion': 'v1', 'kind': 'List', 'items': volumes})}")

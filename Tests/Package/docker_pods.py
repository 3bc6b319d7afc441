"""Runs the pods of a manifest in Docker, with their images, commands, users, mounts and probes.

That takes seconds and works on any cgroups, unlike the kubelet of kubernetes_node.py."""

import os

import yaml
from container_images import wait_for_success
from shipped import CONFIG

NETWORK_NAME = "pods"
NETWORK = "10.78.0"
FIRST_HOST_NUMBER = 10
PAUSE_IMAGE = "localhost/pause:1"
PROBES = ("startupProbe", "readinessProbe", "livenessProbe")


def started_pods(docker, file, projections):
    """All pods of this file in Config. `projections`: the files of the Secrets and ConfigMaps that the manual makes."""
    documents = list(yaml.safe_load_all((CONFIG / file).read_text()))
    projections = projections | {one["metadata"]["name"]: one["data"] for one in documents if one["kind"] == "ConfigMap"}
    pods = []
    for workload in documents:
        if workload["kind"] in ("StatefulSet", "Deployment"):
            for number in range(workload["spec"].get("replicas", 1)):
                address = f"{NETWORK}.{FIRST_HOST_NUMBER + len(pods)}"
                pods.append(Pod(docker, workload, number, address, projections))
    docker("network", "create", f"--subnet={NETWORK}.0/24", NETWORK_NAME)
    for pod in pods:
        pod.start(pods)
    return pods


class Pod:
    def __init__(self, docker, workload, number, address, projections):
        self.docker = docker
        self.address = address
        self.projections = projections
        self.spec = workload["spec"]["template"]["spec"]
        self.name = f"{workload['metadata']['name']}-{number}"
        service = workload["spec"].get("serviceName")
        self.host = f"{self.name}.{service}" if service else self.name
        self.group = self.spec["securityContext"]["fsGroup"]

    def start(self, all_pods):
        hosts = [f"--add-host={pod.host}:{pod.address}" for pod in all_pods]
        self.docker("run", "--detach", f"--name={self.name}", f"--hostname={self.name}", f"--network={NETWORK_NAME}",
                    f"--ip={self.address}", "--ipc=shareable", *hosts, PAUSE_IMAGE)
        for container in self.spec.get("initContainers", []):
            self.docker("run", *self.arguments(container))
        for container in self.spec["containers"]:
            self.docker("run", "--detach", *self.arguments(container))

    def name_of(self, container):
        return f"{self.name}-{container['name']}"

    def arguments(self, container):
        """The arguments of `docker run`. A kubelet ignores the image's health check."""
        security = self.spec["securityContext"] | container["securityContext"]
        options = [f"--name={self.name_of(container)}", f"--network=container:{self.name}", f"--ipc=container:{self.name}",
                   f"--group-add={self.group}", "--read-only", "--cap-drop=ALL", "--security-opt=no-new-privileges",
                   "--no-healthcheck"]
        if "runAsUser" in security:
            options.append(f"--user={security['runAsUser']}:{security.get('runAsGroup', 0)}")
        for variable in container.get("env", []):
            options.append(f"--env={variable['name']}={variable['value']}")
        for mount in container["volumeMounts"]:
            folder = self.volume(mount["name"]) / mount.get("subPath", "")
            options.append(f"--volume={folder}:{mount['mountPath']}")
        command = container.get("command", [])
        if command:
            options.append(f"--entrypoint={command[0]}")
        return [*options, container["image"], *command[1:], *container.get("args", [])]

    def volume(self, name):
        folder = self.docker.space / f"{self.name}-{name}"
        if not folder.exists():
            folder.mkdir()
            os.chown(folder, 0, self.group)
            folder.chmod(0o2775)
            for file, text in self.files_of(name).items():
                (folder / file).write_text(text)
                (folder / file).chmod(0o644)
        return folder

    def files_of(self, volume):
        source = next((one for one in self.spec["volumes"] if one["name"] == volume), {})
        if "configMap" in source:
            return self.projections[source["configMap"]["name"]]
        if "secret" in source:
            return self.projections[source["secret"]["secretName"]]
        return {}

    def command_of(self, probe, container):
        if "exec" in probe:
            return ["docker", "exec", self.name_of(container), *probe["exec"]["command"]]
        target = probe.get("httpGet") or probe["tcpSocket"]
        named_ports = {one["name"]: one["containerPort"] for one in container.get("ports", [])}
        port = named_ports.get(target["port"], target["port"])
        if "httpGet" in probe:
            return ["curl", "-fsS", f"http://{self.address}:{port}{target['path']}"]
        return ["nc", "-vz", self.address, port]

    def wait_until_ready(self):
        for container in self.spec["containers"]:
            for kind in PROBES:
                if kind in container:
                    wait_for_success(self.docker, self.command_of(container[kind], container))

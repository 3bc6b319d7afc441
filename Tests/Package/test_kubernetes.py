"""The shipped manifests under a real kubelet at the level `restricted`, by the commands of docs/containers.md."""

import contextlib
import json
import re
import threading
import unittest

import cache_traffic
from container_images import STAND_INS, docker_with_images, own_image
from harness import Background, Workspace, wait_until
from kubernetes_node import VOLUME_MEGABYTES, Kubernetes
from privileges import needs_namespaces
from prometheus_server import Prometheus, lacking_alerts
from task_pages import blocks

TTL_SECONDS = 45


@needs_namespaces
class Manifests(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.space = Workspace()
        cls.addClassCleanup(cls.space.close)
        docker = docker_with_images(cls.space, STAND_INS)
        docker("save", "--output", cls.space / "images.tar", own_image(), *STAND_INS)
        docker.stop()
        cls.box = Kubernetes(cls.space, cls.space / "images.tar")

    def setUp(self):
        self.shell = self.box.shell

    def follow(self, section, file):
        self.addCleanup(self.shell, f"""
            kubectl delete --ignore-not-found -f Config/{file}; kubectl delete --all secret,persistentvolumeclaim
            kubectl delete --ignore-not-found configmap callback-server; rm -rf leasehold-ca""")
        self.addCleanup(self.save_logs)
        self.shell(section[0][0])
        self.wait_until_all_are_ready(file)

    def save_logs(self):
        """They go to a workspace, which keeps them after a failure. A container that has not run yet leaves kubectl's error."""
        commands = {"pods": "kubectl describe pods", "events": "kubectl get events"}
        for pod in self.shell("kubectl get pods -o jsonpath={.items[*].metadata.name}").split():
            commands[pod] = f"kubectl logs {pod} --all-containers --prefix --ignore-errors"
            commands[f"{pod}-previous"] = f"{commands[pod]} --previous"
        with contextlib.closing(Workspace()) as space:
            for name, command in commands.items():
                done = self.box.attempt(command)
                (space / f"{name}.log").write_text(done.stdout + done.stderr)

    def wait_until_all_are_ready(self, file):
        """The Services also lead to pods that are not ready, so no request would show a failing probe."""
        for one in json.loads(self.shell(f"kubectl get -f Config/{file} -o json"))["items"]:
            if one["kind"] in ("StatefulSet", "Deployment"):
                question = f"kubectl get {one['kind']}/{one['metadata']['name']} -o jsonpath={{.status.readyReplicas}}"
                self.wait(question, rf"\A{one['spec']['replicas']}\Z")

    def wait(self, command, pattern, seconds=40):
        printed = []

        def matches():
            done = self.box.attempt(command)
            printed[:] = [done.stdout + done.stderr]
            return re.search(pattern, printed[0])

        return wait_until(matches, lambda: f"{pattern} from `{command}`:\n{printed[0]}{self.shell('kubectl get pods')}", seconds, 1)

    def wait_until_well(self, pod):
        self.wait(f"kubectl exec {pod} -c leasehold -- leasehold doctor", r"\A(✓.*\n)+\Z")

    def url(self, service):
        return "http://" + self.shell(f"kubectl get service {service} -o jsonpath={{.spec.clusterIP}}")

    def upload(self, url):
        self.wait(f"curl -sS -m 5 -X PUT -d x -w '%{{http_code}}' {url}", "^20")

    def set_ttl(self, file, pod):
        self.shell(f"sed 's/ttl: 7d/ttl: {TTL_SECONDS}s/' Config/{file} | kubectl apply -f -")
        self.wait(f"kubectl exec {pod} -c leasehold -- leasehold show", f"policy ttl +{TTL_SECONDS}s")

    def lacking_alerts(self, pod):
        """Prometheus gets only what the annotations say."""
        found = json.loads(self.shell(f"kubectl get pod {pod} -o json"))
        notes = found["metadata"]["annotations"]
        self.assertEqual("true", notes["prometheus.io/scrape"])
        job = {"static_configs": [{"targets": [f"{found['status']['podIP']}:{notes['prometheus.io/port']}"]}]}
        space = Workspace()
        self.addCleanup(space.close)
        prometheus = space.own(Prometheus(space, {"pods": job}, prefix=self.box.inside))
        self.addCleanup(self.box.attempt, "pkill -x prometheus")
        wait_until(lambda: prometheus.series("leasehold_cache_entries"), "a scrape")
        return lacking_alerts(prometheus)

    def test_nginx_in_a_pod(self):
        self.follow(blocks("docs/containers.md", "nginx in a pod"), "kubernetes.yaml")
        self.set_ttl("kubernetes.yaml", "build-cache-0")
        self.upload(f"{self.url('build-cache')}/cache/ab/unused")
        self.wait_until_well("build-cache-0")
        self.wait("kubectl exec build-cache-0 -c nginx -- find /var/cache/leasehold/ccache -name unused", r"\A\Z")
        # The pod has no certificates, no log and no callback.
        lacking = {name for name in self.lacking_alerts("build-cache-0") if "Certificate" not in name}
        self.assertLessEqual(lacking, {"ReportsLost", "CallbackFails", "RevocationListExpires"})

    def test_a_sidecar_with_tls_a_new_secret_and_a_restore(self):
        self.follow(blocks("docs/containers.md", "In a pod, with TLS"), "pod.yaml")
        self.upload(f"{self.url('cache')}/saved")
        self.wait_until_well("cache-0")
        self.shell("leasehold pki issue --dir leasehold-ca --name runner --client")
        self.renew(0, "cache-0")
        self.wait(f"""cd leasehold-ca; curl -fsv --resolve cache:7379:{self.url('cache').removeprefix('http://')} --cacert ca.crt \\
            --cert runner.crt --key runner.key -X POST https://cache:7379/v1/caches/blobs/hit/saved""", "HTTP\\S+ 204")
        *_, save, restore = blocks("docs/containers.md", "Back up and restore")[0]
        self.shell("kubectl exec cache-0 -c leasehold -- leasehold pin saved")
        self.shell(save)
        self.shell("kubectl exec cache-0 -c leasehold -- leasehold unpin saved")
        self.shell("kubectl exec cache-0 -c leasehold -- leasehold pin later")
        self.shell(f"mv backup.db whole.db; head -c 9000 whole.db >backup.db\n{restore}mv whole.db backup.db")
        self.wait("kubectl exec cache-0 -c leasehold -- leasehold pin", "(?m)^later")
        self.shell(restore + "kubectl rollout status statefulset/cache")
        self.wait("kubectl exec cache-0 -c leasehold -- leasehold pin", "(?m)^saved")

    def renew(self, block, pod):
        """The new certificates end earlier, so that `doctor` names them."""
        commands = blocks("docs/containers.md", "Renew the certificates")[0][block].replace("mktemp -d", "mktemp -d -p ~")
        self.shell(commands.replace("pki issue", "pki issue --days 100"))
        day = self.shell("date -u -d '100 days' +%Y-%m").strip()
        self.wait(f"kubectl exec {pod} -c leasehold -- leasehold doctor", f"first to expire is .*, on {day}")

    def sidecar_status(self, app):
        (pod,) = json.loads(self.shell(f"kubectl get pods -l app={app} -o json"))["items"]
        return next((one for one in pod["status"].get("containerStatuses", []) if one["name"] == "leasehold"), {})

    def check_kills(self, app, url):
        stop = self.space / f"stop-{app}"
        asking = cache_traffic.command("ask", url, stop)
        client = self.space.own(Background(self.space, f"client-{app}", [*self.box.inside, *asking]))
        for _ in range(3):
            before = self.sidecar_status(app)
            self.shell(f"ctr -n k8s.io tasks kill --signal KILL {before['containerID'].split('/')[-1]}")
            wait_until(lambda: (now := self.sidecar_status(app))["ready"] and now["restartCount"] > before["restartCount"],
                       "the sidecar's restart", 60, 1)
        stop.touch()
        client.process.wait(60)
        self.assertEqual({"GET 200"}, set(json.loads(client.text())))

    def check_wrong_setting(self, file, app, url):
        """An attached sidecar has no ConfigMap, but loses its members."""
        self.shell(f"sed 's/ttl: 7d/ttl: 7x/' Config/{file} | kubectl apply -f -; kubectl delete --all pods")
        self.wait(f"curl -sS -m 5 {url}", r"\Ax\Z")
        self.assertFalse(self.sidecar_status(app).get("ready"))
        self.shell(f"kubectl apply -f Config/{file}")
        wait_until(lambda: self.sidecar_status(app).get("ready"), "the sidecar's return", 60, 1)

    def check_troubles(self, section, file, app, pod, path=""):
        self.follow(section, file)
        url = self.url(app) + path
        self.upload(f"{url}/blob")
        self.check_kills(app, f"{url}/blob")
        self.check_wrong_setting(file, app, f"{url}/blob")
        self.wait(f"kubectl exec {pod} -c leasehold -- leasehold doctor", r"\A[^✗]*✓[^✗]*\Z")
        megabytes = 3 * VOLUME_MEGABYTES
        statuses = self.shell(" ".join(cache_traffic.command("upload", url, megabytes)))
        self.assertEqual(cache_traffic.without_failures(megabytes), json.loads(statuses))
        self.wait(f"kubectl exec {pod} -c leasehold -- leasehold doctor", r"\A[^✗]*less than size=free[^✗]*\Z", 5)

    def test_troubles_of_the_pod(self):
        self.check_troubles(blocks("docs/containers.md", "In a pod, with TLS"), "pod.yaml", "cache", "cache-0")

    def test_troubles_of_three_members(self):
        self.check_troubles(blocks("docs/containers.md", "Three members"), "cluster.yaml", "blobs", "deployment/blobs")
        self.renew(1, "deployment/blobs")

    def test_troubles_of_nginx(self):
        section = blocks("docs/containers.md", "nginx in a pod")
        self.check_troubles(section, "kubernetes.yaml", "build-cache", "build-cache-0", "/cache")

    def cancel(self, pod, pipeline):
        """Through the pod's socket, as a program beside the member would."""
        uid = self.shell(f"kubectl get pod {pod} -o jsonpath={{.metadata.uid}}")
        self.wait(f"cd /var/lib/kubelet/pods/{uid}/volumes/kubernetes.io~empty-dir/sockets; curl -sS --unix-socket api.sock "
                  f"-H 'Idempotency-Key: {pipeline}' -X POST -w '%{{http_code}}' http://s/v1/pipelines/{pipeline}/cancel", r"20\d$")

    def keep_using(self, url):
        """Returns the list to which the statuses of the downloads are added."""
        statuses, end = [], threading.Event()

        def use():
            while not end.wait(2):
                statuses.append(self.box.attempt(f"curl -s -m 3 -o /dev/null -w '%{{http_code}}' {url}").stdout)

        thread = threading.Thread(target=use)
        thread.start()
        self.addCleanup(thread.join)
        self.addCleanup(end.set)
        return statuses

    def assert_expiry_goes_on(self, key):
        self.upload(f"{self.url('blobs')}/{key}")
        self.wait("kubectl logs deployment/blobs -c server", f'"evict".*"{key}"')
        self.wait("kubectl exec deployment/blobs -c server -- ls /data/blobs", r"\Aused[^\n]*\n\Z")

    def test_three_members_through_roll_outs_and_a_lost_claim(self):
        self.follow(blocks("docs/containers.md", "Three members"), "cluster.yaml")
        for number in range(3):
            self.set_ttl("cluster.yaml", f"leasehold-{number}")
        self.upload(f"{self.url('blobs')}/used")
        statuses = self.keep_using(f"{self.url('blobs')}/used")
        self.wait_until_well("deployment/blobs")

        self.shell("kubectl rollout restart statefulset/leasehold")
        self.cancel("leasehold-0", "beside-members")
        self.shell("kubectl rollout status statefulset/leasehold")
        self.wait("kubectl logs deployment/blobs -c server", "beside-members")
        self.shell("kubectl rollout restart deployment/blobs")
        self.wait("kubectl get pods -l app=blobs -o jsonpath={.items..containerStatuses..ready}", r"\A(?!true)")
        self.cancel("leasehold-1", "beside-the-server")
        self.shell("kubectl rollout status deployment/blobs")
        self.wait("kubectl logs deployment/blobs -c server", "beside-the-server")
        self.assert_expiry_goes_on("after-roll-outs")

        self.shell("kubectl delete persistentvolumeclaim/data-leasehold-2 pod/leasehold-2")
        self.wait("kubectl logs leasehold-2", "has lost data")
        self.cancel("leasehold-0", "without-a-member")
        self.shell(blocks("docs/containers.md", "Replace a member")[0][0])
        self.wait("kubectl exec leasehold-2 -- leasehold doctor", "all 3 members answer")
        self.wait("kubectl logs deployment/blobs -c server", "without-a-member")
        self.assert_expiry_goes_on("after-the-loss")
        self.wait_until_well("leasehold-2")
        self.assertIn("200", statuses)
        self.assertNotIn("404", statuses)


if __name__ == "__main__":
    unittest.main()

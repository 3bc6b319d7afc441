"""Follows the task pages in docs word for word, as an ordinary user of the package under a real systemd."""

import base64
import json
import re
import shlex
import time
import unittest

import yaml
from cache_clients import MadeUpBazel, MadeUpGradle, MadeUpNix
from harness import REPOSITORY, Background, Workspace, needs_optimized_program, wait_until
from object_store import rclone
from privileges import needs_namespaces
from task_pages import EARLIER, blocks, fenced, quoted
from test_bucket_logs import record
from test_readme import another_shell, live, newcomer_shell

SETTINGS = "/etc/leasehold/leasehold.yaml"
CACHES = "/var/cache/leasehold"
DISK_MEGABYTES = 20
OWN_SITE = "/etc/nginx/conf.d/own.conf"
WITH_API_OF_ROLE = """#!/bin/sh
case "$1 $2" in
  "pipeline run" | "confirm ask" | "service register" | "lock "*) machine=builder ;;
  *) machine=ci ;;
esac
LEASEHOLD_API=unix:cluster/$machine/api.sock exec /usr/bin/leasehold "$@"
"""


def with_section(settings, block, path):
    """The text of a config file in which the section at `path`, such as `sidecar.caches.blobs`, is that of the page's block."""
    *parents, name = path.split(".")
    whole = yaml.safe_load(settings)
    place = whole
    shown = yaml.safe_load(block)
    for parent in parents:
        if list(shown) != [parent]:
            raise AssertionError(f"the block has more than {path}: {block}")
        place = place[parent]
        shown = shown[parent]
    if list(shown) != [name]:
        raise AssertionError(f"the block has more than {path}: {block}")
    place[name] = shown[name]
    return yaml.safe_dump(whole, sort_keys=False)


class SiteInMachine:
    def __init__(self, machine, url):
        self.machine, self.url = machine, url

    def request(self, method, key):
        answer = self.machine.check(f"curl -s -X {method} -w %{{http_code}} {self.url}/{key} | base64")
        content = base64.b64decode(answer)
        return int(content[-3:]), content[:-3]

    def put(self, key, content):
        self.machine.check(f"echo {base64.b64encode(content).decode()} | base64 -d | curl -fsS -T - {self.url}/{key}")


@needs_namespaces
@needs_optimized_program
class Guides(unittest.TestCase):
    """The tests share one machine. Each begins with the shipped settings, and with neither leases nor files."""

    @classmethod
    def setUpClass(cls):
        cls.space = Workspace()
        cls.addClassCleanup(cls.space.close)
        cls.machine, cls.shell = newcomer_shell(cls.space, "ada")
        cls.machine.check(f"mkdir -p {CACHES} && mount -t tmpfs -o size={DISK_MEGABYTES}M,mode=755 none {CACHES}")
        cls.paste("Config/package")
        (install,), _ = blocks("docs/install.md", "Install the package")
        cls.paste(install)
        (join,), _ = blocks("docs/install.md", "Use it without sudo")
        cls.paste(join)
        cls.shell = another_shell(cls.space, cls.machine, "ada")

    def setUp(self):
        self.blocks = []
        self.machine.check(f"""
            set -e
            systemctl stop leasehold-node
            systemctl reset-failed
            rm -rf /var/lib/leasehold/* {CACHES}/ccache/*
            cp /usr/share/leasehold/leasehold.yaml {SETTINGS}
            systemctl start leasehold-node
        """)

    @classmethod
    def paste(cls, commands):
        """The output of commands that must all succeed."""
        printed = cls.shell.paste(f"( set -e\n{commands}\n); echo ended with $?", 90)
        if "ended with 0" not in printed:
            raise AssertionError(f"{commands}\n{printed}")
        return printed

    def open(self, page, *titles):
        text = (REPOSITORY / page).read_text()
        text = "".join(text.split(f"\n## {title}\n")[1].split("\n## ")[0] for title in titles)
        self.blocks = re.findall(r"^```(bash|python)\n(.*?)^```$", text, re.MULTILINE | re.DOTALL)
        self.addCleanup(lambda: self.assertEqual([], self.blocks, "the test has not followed these steps"))

    def take(self, kind):
        self.assertEqual(kind, self.blocks[0][0])
        return self.blocks.pop(0)[1]

    def follow(self, count=1):
        """Takes the next steps, and returns the output of the last."""
        for _ in range(count):
            printed = self.paste(self.take("bash"))
        return printed

    def write(self, path, text):
        self.machine.check(f"printf %s {shlex.quote(text)} >{path}")

    def edit(self, shown, path):
        """Adds or replaces one section of the config file. `shown` has the page's only block of settings."""
        (block,) = shown
        self.write(SETTINGS, with_section(self.machine.check(f"cat {SETTINGS}"), block, path))

    def look(self, shows, seconds=20):
        """Repeats a step that changes nothing until it prints what a reader would see a moment later."""
        self.repeat(self.take("bash"), shows, seconds)

    def repeat(self, commands, shows, seconds=20):
        wait_until(
            lambda: re.search(shows, self.shell.paste(commands)), lambda: f"{shows} in {self.shell.paste(commands)}", seconds)

    def ask(self, arguments):
        done = self.machine.run(f"leasehold {arguments}")
        return done.stdout + done.stderr

    def wait_for(self, arguments, shows):
        wait_until(lambda: shows in self.ask(arguments), lambda: f"{shows} in {self.ask(arguments)}{self.account()}")

    def account(self):
        """What the node says about itself. Its log goes with the machine."""
        return self.ask("ls") + self.ask("doctor") + self.machine.run("journalctl --unit leasehold-node --lines 20").stdout

    def keys(self, cache):
        return {entry[-1] for entry in live(self.ask(f"ls --cache {cache}"))}

    def files(self, cache, folder=CACHES):
        return set(self.machine.check(f"find {folder}/{cache} -name '.*' -prune -o -type f -printf '%P\\n'").split())

    def store(self, cache, *names, kilobytes=1):
        for name in names:
            self.machine.check(f"head -c {kilobytes}K /dev/zero >{CACHES}/{cache}/{name}")
            wait_until(lambda: name in self.keys(cache), f"the entry of {name}")

    def test_folder(self):
        self.open("docs/folders.md", "Start watching", "Undo a deletion", "Keep it running", "A shared folder")
        self.shell.paste(self.take("bash"), until="watching /srv/ada/build-cache")
        second = another_shell(self.space, self.machine, "ada")
        self.assertIn("evicting", second.paste(self.take("bash")))
        wait_until(lambda: "build-cache/object" in second.paste("leasehold undo"), "the deletion")
        self.assertIn("restored", second.paste(self.take("bash")))
        self.machine.check("grep -q hello ~ada/build-cache/object && rm ~ada/build-cache/object")
        self.shell.press("\x03")
        self.log_in()
        self.assertIn("outlasts a logout", self.follow())
        self.paste("echo x >~/test-cache/kept")
        self.machine.check("systemctl restart user@$(id -u ada)")
        wait_until(lambda: "kept" in self.shell.paste("leasehold ls --cache test-cache"), "the unit's next start")
        self.assertIn("also watches", self.shell.paste("leasehold watch ~/test-cache --uninstall"))
        self.paste("systemctl --user stop leasehold-watch-build-cache")
        self.assertRegex(self.shell.paste("leasehold doctor"), r"✗ +test-cache .* is not being watched")
        self.follow()
        self.assertEqual(["test-cache/kept"], self.machine.check(
            "cd ~ada; find *-cache .local/state/leasehold .config/systemd -mindepth 1 ! -name user ! -name *.wants").split())
        self.follow()
        self.edit(fenced("docs/folders.md", "A shared folder", "yaml"), "sidecar.caches.builds")
        self.look(r"✓ +builds +subscriber +janitor")
        self.wait_for("show --cache builds", " 100GB")
        self.store("builds", "object")
        self.ask("evict object --cache builds")
        wait_until(lambda: not self.files("builds"), "the deletion")

    def log_in(self):
        """Gives the shell what a login would."""
        self.machine.check("systemctl start user@$(id -u ada)")
        self.shell.paste("export XDG_RUNTIME_DIR=/run/user/$(id -u)")

    def test_a_user_unit_asks_first_and_keeps_odd_paths_as_they_are(self):
        self.log_in()
        self.shell.paste("""odd=~/'a "b" $HOME %h'""")
        self.paste('mkdir -p "$odd/keep"; touch -d -9days "$odd/old" "$odd/keep/old"')
        for answer, said in (("n", "nothing was deleted"), ("y", "Installed and started")):
            self.shell.paste('(cd "$odd/keep"; leasehold watch .. --exclude ../keep --install)', until="[y/N]")
            self.assertIn(said, self.shell.press(answer + "\n"))
        self.assertIn("it is excluded", self.shell.paste('leasehold why "$odd/keep/old"'))
        self.paste('leasehold watch "$odd" --uninstall; test -e "$odd/keep/old" -a ! -e "$odd/old"')

    def test_ci(self):
        self.open("docs/runners.md", "A job of one command")
        self.paste("ccache gcc -DOTHER -O2 -x c -c /usr/include/errno.h -o /tmp/other.o")
        self.assertRegex(self.follow(), r"ccache: deleted 0 of [1-9]")

    def test_ci_engine(self):
        """The same commands beside the package, beside a node without a cache, and on attached machines with their roles."""
        self.machine.install("redis-server")
        self.machine.check("systemctl start redis-server")
        self.addCleanup(self.machine.check, "systemctl stop redis-server")
        shell = another_shell(self.space, self.machine, "ada")
        shell.paste("cd $(mktemp -d)")
        self.use_ci_engine(shell)
        self.machine.check("systemctl stop leasehold-node")
        (start,), _ = blocks("docs/ci-engine.md", "Start a node")
        shell.paste(f"{start}node=$!; disown")
        self.use_ci_engine(shell)
        shell.paste(f"kill $node; tail --pid $node -f /dev/null; rm -r cluster; {start}")
        (attach,), _ = blocks("docs/ci-engine.md", "Use other machines")
        shell.paste(f"{attach}services=$(jobs -p); disown -a")
        self.write("/tmp/by-role", WITH_API_OF_ROLE)
        shell.paste("install -D /tmp/by-role bin/leasehold; PATH=$PWD/bin:$PATH")
        self.assertIn("builder@127.0.0.1:8101", self.use_ci_engine(shell))
        self.assertIn("the role worker may not", shell.paste("leasehold confirm approve x --api unix:cluster/builder/api.sock"))
        shell.paste("kill $services; for one in $services; do tail --pid $one -f /dev/null; done")

    def use_ci_engine(self, shell):
        """Returns what the last step prints."""
        self.open("docs/ci-engine.md", "Cancel a pipeline", "Wait for an approval", "Run one command at a time", "Dispatch tasks")
        self.assertRegex(shell.paste(self.take("bash")), r"(?s)by ada: wrong branch.*ended with 143.*build-812 .* ada +wrong")
        self.assertRegex(shell.paste(self.take("bash")), r"(?s)deploy-813 .*Deploy 1.4 to production.*approved by ada.*deploying")
        tokens = [int(token) for token in re.findall(r"with the token (\d+)", shell.paste(self.take("bash")))]
        self.assertTrue(len(tokens) == 2 and tokens[0] < tokens[1], tokens)
        printed = shell.paste(self.take("bash"))
        self.assertEqual(["compile", "link", "test"], sorted(re.findall(r"(\w+) was done by", printed)), printed)
        self.assertEqual(1, printed.count("leading with"), printed)
        shell.paste(quoted("docs/ci-engine.md", "^kill") + "; wait $(jobs -p); redis-cli flushall")
        return printed

    def test_the_service_calls_the_handler_of_a_ci_engine(self):
        self.open("docs/ci-engine.md", "Get calls for cancels and timeouts")
        self.follow()
        self.edit(fenced("docs/ci-engine.md", "Get calls for cancels and timeouts", "yaml"), "sidecar.callback")
        self.machine.check("systemctl reload leasehold-node")
        self.write("/tmp/handler.py", self.take("python"))
        self.shell.paste("python3 /tmp/handler.py >/tmp/calls &")
        self.addCleanup(self.shell.paste, "kill $!; wait $!")
        self.wait_for("doctor", "calls /run/my-engine/engine.sock; no event waits")
        self.ask("pipeline cancel build-7")
        wait_until(lambda: "/pipeline-cancel build-7" in self.machine.check("cat /tmp/calls"), self.account)

    def test_failover(self):
        self.open(EARLIER, "Start the cluster", "Lose the leader")
        start = self.take("bash")
        self.assertEqual(6, len(start.replace("\\\n", "").splitlines()))
        self.assertRegex(self.shell.paste(start), '"t":"pipeline-cancel".*build-812')
        self.assertNotIn("evictions wait for", self.shell.paste("leasehold doctor --api unix:cluster/m2/api.sock"))
        attach = self.take("bash")
        self.assertEqual(2, len(attach.splitlines()))
        self.shell.paste(attach)
        for _ in range(2):
            self.shell.paste(self.take("bash"))
        self.look(r'(?s)(?=.*pipeline-cancel)(?=.*confirm-timeout)(?=.*"unused").*hello.*m. is down; one more loss', 60)
        self.paste("test $(ls blobs | wc -l) = 1")
        self.shell.paste(self.take("bash"))

    def test_a_member_of_a_prepared_cluster_runs_as_the_service(self):
        said = self.paste("leasehold cluster init localhost localhost localhost --cache blobs --service --dir /tmp/prepared")
        # Only one member can have the service's paths.
        self.paste("sed -i -E 's,/(run|var/lib)/leasehold,/tmp/prepared,' /tmp/prepared/m2/leasehold.yaml")
        self.shell.paste("leasehold node --config-file /tmp/prepared/m2/leasehold.yaml &>/dev/null &")
        self.addCleanup(self.shell.paste, "kill $!; wait $!")
        self.addCleanup(self.machine.check, f"rm {SETTINGS}")
        self.paste(re.search("sudo install.*leasehold-node", said)[0])
        self.wait_for(f"doctor --api https://localhost:7379 {re.search('--cacert.*client.key', said)[0]}", "m3 is down; one more")

    def test_nginx(self):
        self.open("docs/nginx.md", "A cache with nginx", "Open it to other machines")
        self.follow()
        self.look(r"live .* ab/cd")
        self.assertIn("evicting", self.ask("evict ab/cd"))
        self.wait_for("undo", f"{CACHES}/ccache/ab/cd")
        site = "/etc/nginx/sites-available/leasehold"
        self.addCleanup(self.machine.check, f"cp /usr/share/leasehold/nginx-cache.conf {site}; systemctl restart nginx")
        self.machine.check(f"ip address add 192.0.2.1 dev lo; sed 's/listen 127.0.0.1:8080/listen 8081/' {site} >{OWN_SITE}")
        self.machine.check("systemctl restart nginx")
        self.assertEqual("401", self.status("-T /etc/hostname 192.0.2.1:8081/cache/a"), "only `listen` was changed")
        self.machine.check(f"rm {OWN_SITE}")
        (changes,) = fenced("docs/nginx.md", "Open it to other machines", "diff")
        text = self.machine.check(f"cat {site}")
        for old, new in re.findall(r"(?m)^-(.*\n)(?:\+(.*\n))?", changes):
            self.assertIn(old, text)
            text = text.replace(old, new)
        self.write(site, text)
        password = re.search(r"http://ci:(\w+)@", self.follow())[1]
        for host in ("127.0.0.1", "192.0.2.1"):
            url = f"{host}:8080/cache/{host}/a"
            requests = [
                f"-T /etc/hostname {url}", f"-T /etc/hostname ci:wrong@{url}", f"-T /etc/hostname ci:{password}@{url}", url,
                f"-X PROPFIND {url}", f"-X DELETE {url}"]
            self.assertEqual(["401", "401", "201", "200", "207", "401"], [self.status(request) for request in requests])
        self.machine.check("systemctl stop leasehold-node")
        self.assertIn("restored", self.ask("undo ab/cd"))

    def test_a_separate_janitor(self):
        site = "/etc/nginx/sites-available/leasehold"
        # The janitor's unit gives the folder to nginx's user.
        restore = self.machine.check(f"stat -c 'install -d -o %U -g %G -m %a %n' {CACHES}/ccache")
        self.addCleanup(self.machine.check, f"""
            systemctl disable --now leasehold-janitor@ccache
            rm -r {CACHES}/ccache
            {restore}
            touch /etc/leasehold/janitor-ccache.off
            gpasswd --delete www-data leasehold
            cp /usr/share/leasehold/nginx-cache.conf {site}
            systemctl restart nginx""")
        self.open("docs/nginx.md", "A cache with nginx", "A separate janitor")
        self.follow()
        upload = self.take("bash")
        self.edit(fenced("docs/nginx.md", "A separate janitor", "yaml"), "sidecar")
        self.follow()
        self.repeat(upload, r"live .* ab/cd")
        self.wait_for("why ab/cd", "over syslog")
        self.ask("evict ab/cd")
        wait_until(lambda: not self.files("ccache"), lambda: f"the deletion ({self.account()})")
        wait_until(lambda: "✗" not in self.ask("doctor"), self.account)

    def status(self, arguments):
        return self.machine.check(f"curl -s -o /dev/null -w %{{http_code}} {arguments}")

    def test_an_existing_site(self):
        """The site of ccache's wiki, whose folders only nginx may enter. All clients have used it for a long time."""
        location = "location /cache/ { alias /srv/ccache/; dav_methods PUT DELETE; create_full_put_path on; }"
        self.write(OWN_SITE, f"server {{ listen 127.0.0.1:8081; {location} }}")
        self.addCleanup(self.machine.check, f"rm -r {OWN_SITE} /srv/ccache; systemctl restart nginx")
        self.machine.check("install -d -o www-data -m 700 /srv/ccache; systemctl restart nginx")
        server = SiteInMachine(self.machine, "127.0.0.1:8081/cache")
        clients = [MadeUpBazel(server, "team/"), MadeUpNix(server), MadeUpGradle(server, "ab/")]

        def build(name):
            for client in clients:
                client.build(name)

        build("used")
        kept = self.files("ccache", "/srv")
        build("idle")
        self.machine.check("find /srv/ccache -type f -exec touch -d '-30 days' {} +")
        everything = self.files("ccache", "/srv")
        build("used")
        self.open("docs/nginx.md", "A site that you have already")
        self.addCleanup(self.machine.run, "leasehold watch /srv/ccache --uninstall")
        # An entry outlives a shortened TTL by the window under which it was last used.
        block = self.take("bash").replace("--unit uploads", "--unit uploads --set window=200ms")
        trial = self.shell.paste(block, 90, until="[y/N]")
        self.assertRegex(trial, "(?s)Installed and started.*would be evicted.*would be deleted")
        self.assertEqual(everything, self.files("ccache", "/srv"))
        self.assertIn("Installed and started", self.shell.press("y\n"))
        server.put("new/folder/file", b"x")
        self.wait_for("ls", "new/folder/file")
        build("used")
        self.ask("set ttl=6s jitter=0 --yes")
        wait_until(lambda: build("used") or self.files("ccache", "/srv") == kept,
                   lambda: f"the end of {self.files('ccache', '/srv') ^ kept}", 60)
        self.ask("set ttl=7d")
        for client in clients:
            client.fetch("used")
        self.machine.check("leasehold doctor")

    def test_bucket(self):
        data = "/srv/objects"
        self.machine.check(f"mkdir -p {data}/{{builds/ccache,logs/builds}}; touch -d -1hour {data}/builds/ccache/{{used,unused}}")
        self.write(f"{data}/logs/builds/{time.strftime('%Y-%m-%d-%H-%M-%S-0', time.gmtime())}",
                   record("builds", "GET", "ccache/used", time.time()))
        self.machine.copy(rclone(), "/srv/rclone")
        store = self.space.own(Background(self.space, "store", self.machine.inside(
            "/srv/rclone", "serve", "s3", "--addr", "127.0.0.1:9000", "--auth-key", "builder,secret", data)))
        wait_until(lambda: self.machine.run("curl -s 127.0.0.1:9000").returncode == 0, "the store", log=store.log)
        self.addCleanup(self.machine.run, "systemctl disable --now leasehold-bucket")
        self.open("docs/buckets.md", "Start a janitor")
        self.edit(fenced("docs/buckets.md", "Start a janitor", "yaml"), "sidecar.caches.objects")
        self.follow()
        self.wait_for("show --cache objects", "policy late")
        self.follow()
        self.machine.check(
            "sed -i -e s/KEY/builder/ -e s/SECRET/secret/ -e '$a endpoint_url = http://127.0.0.1:9000' /etc/leasehold/aws.conf")
        self.follow()
        wait_until(lambda: self.keys("objects") == {"used", "unused"}, lambda: f"the adoption ({self.ask('doctor')})")
        self.repeat(quoted("docs/buckets.md", "leasehold doctor"), "used was used")
        self.assertIn("TTL", self.paste(quoted("docs/buckets.md", "advise --cache")))
        self.ask("evict unused --cache objects")
        wait_until(lambda: self.machine.check(f"ls {data}/builds/ccache").split() == ["used"], "the deletion")

    def test_own_server(self):
        """The folder still has the socket of a trial's node that was killed."""
        bind = "import socket; socket.socket(socket.AF_UNIX).bind('cluster/m1/api.sock')"
        self.paste(f'rm -rf cluster; mkdir -p cluster/m1; python3 -c "{bind}"')
        self.addCleanup(self.paste, "rm -r cluster")
        self.open(EARLIER, "Add a cache", "Start the subscriber", "Report uploads and hits", "See an eviction")
        self.follow()
        (script,) = fenced("docs/reference/events.md", "Delete what is evicted", "python")
        self.write("/srv/leasehold/subscriber.py", script)
        second = another_shell(self.space, self.machine, "ada")
        second.paste(self.take("bash"), until="hello")
        self.assertNotRegex(self.shell.paste(self.take("bash")), "Error|curl:")
        self.assertEqual({"ab/cd"}, self.keys("blobs"))
        self.follow()
        self.look(r"(?sm)^0\s.*mine acknowledged")
        second.press("\x03")
        self.wait_for("doctor", "mine is not connected; no event waits")
        self.follow()
        self.assertNotIn("mine", self.ask("ls --subscribers"))

    def test_callback(self):
        self.machine.check("mkdir -p /srv/leasehold/Examples")
        self.write("/srv/leasehold/Examples/callback-server", (REPOSITORY / "Examples/callback-server").read_text())
        self.machine.check("chmod 755 /srv/leasehold/Examples/callback-server")
        self.open("docs/cache-server.md", "Add a cache", "See an eviction")
        self.follow()
        self.edit(fenced("docs/cache-server.md", "Add a cache", "yaml"), "sidecar.caches.blobs")
        self.follow()
        self.wait_for("doctor", "there is no such socket")
        second = another_shell(self.space, self.machine, "ada")
        second.paste(self.take("bash"), until="serving")
        self.addCleanup(second.press, "\x03")
        self.follow()
        wait_until(lambda: self.keys("blobs") == {"ab/cd"}, "the report")
        self.follow()
        wait_until(lambda: not self.machine.check("ls /var/cache/my-cache"), lambda: f"the deletion ({self.ask('doctor')})")
        (shown,) = fenced("docs/cache-server.md", "See an eviction", "")
        self.look(" +".join(map(re.escape, shown.split())))
        self.open("docs/reference/callbacks.md", "Report your disk")
        self.assertIn('"t":"ok"', self.follow())
        self.machine.check("chmod 600 /run/my-cache/callback.sock")
        self.wait_for("doctor", "no permission for that socket")
        for folder in ("/tmp", "/home"):
            self.machine.check(f"sed -i 's|unix:.*/callback.sock|unix:{folder}/ada/callback.sock|' {SETTINGS}")
            self.machine.check("systemctl reload leasehold-node")
            self.wait_for("doctor", f"unit hides {folder}")

    def test_the_earlier_steps_for_a_callback_make_the_same_settings(self):
        shipped = self.machine.check(f"cat {SETTINGS}")
        self.open(EARLIER, "Add a cache", "Name your socket")
        self.follow(2)
        (block,) = fenced("docs/cache-server.md", "Add a cache", "yaml")
        wanted = with_section(shipped, block, "sidecar.caches.blobs")
        self.assertEqual(yaml.safe_load(wanted), yaml.safe_load(self.machine.check(f"cat {SETTINGS}")))
        self.wait_for("doctor", "calls /run/my-cache/callback.sock")

    def test_dry_run(self):
        self.machine.check(f"""
            install -d -o leasehold -g leasehold -m 2770 {CACHES}/trial
            touch {CACHES}/trial/new && touch -d -30days {CACHES}/trial/old""")
        self.open(EARLIER, "Try it without deleting")
        self.follow()
        wait_until(lambda: "new" in self.keys("trial"), "the adoption")
        self.look(r"(?s)^(?!.*\bnew\b).*\bold\b")
        self.wait_for("ls --cache trial", "evicting")
        self.assertEqual({"new", "old"}, self.files("trial"))
        self.follow()
        wait_until(lambda: self.files("trial") == {"new"}, lambda: f"the deletion ({self.ask('doctor')})")

    def test_change_ttl(self):
        self.store("ccache", "object")
        self.open("docs/expiry.md", "Change the TTL")
        self.follow()
        self.machine.check(f"sed -i 's/ttl: 7d/ttl: 3d/' {SETTINGS} && systemctl reload leasehold-node")
        self.wait_for("show --json", '"ttl":"3d"')
        self.assertIn("1 entry", self.shell.paste(self.take("bash"), until="[y/N]"))
        self.assertIn("applies to all entries", self.shell.press("y\n"))
        self.assertLess(json.loads(self.ask("show object --json"))["remaining"], 4 * 86_400)
        self.assertEqual({}, json.loads(self.ask("show --json"))["overrides"], "the file still decides")
        self.paste(quoted("docs/expiry.md", "set ttl="))
        self.assertEqual("100", json.loads(self.ask("show --json"))["overrides"]["emit-rate"])
        self.assertRegex(self.paste(quoted("docs/expiry.md", "show KEY", {"KEY": "object"})), r"(?m)^age .*\nidle ")

    def test_pins(self):
        self.open("docs/expiry.md", "Pins")
        self.look("It is pinned")
        self.assertEqual("release/*\n", self.ask("pin"))

    def test_health(self):
        self.open("docs/operation.md", "Health checks and logs")
        self.look('"health":"true"')
        self.open("docs/troubleshooting.md", "Ask the doctor")
        self.look(r"✓ +ccache +subscriber +janitor")
        self.assertIn("✓  the settings are valid", self.paste(quoted("docs/operation.md", "check-config", {"FILE": SETTINGS})))

    def test_web_page(self):
        remote = quoted("docs/operation.md", "^ssh ").partition(" HOST ")[2]
        for command, port in (quoted("docs/operation.md", "^leasehold open"), r"\d+"), (remote, "8000"):
            address = re.search(rf"http://127.0.0.1:{port}/", self.shell.paste(command, until="#token="))[0]
            page = self.machine.run(f"curl -fsS {address}").stdout
            self.shell.press("\x03")
            self.assertIn("<title>", page)

    def test_disk_full(self):
        names = [f"object-{number:02}" for number in range(DISK_MEGABYTES - 2)]
        self.store("ccache", *names, kilobytes=1_024)
        self.store("ccache", "small", kilobytes=256)
        self.open("docs/space.md", "The disk is full")
        self.assertIn("The new limit evicts", self.shell.paste(self.take("bash"), until="[y/N]"))
        self.assertIn("applies to all entries", self.shell.press("y\n"))
        # The files are fresh, so they go for half of the minimum.
        wait_until(lambda: int(self.machine.check(f"df --output=pcent {CACHES}").split()[1][:-1]) <= 90, "free space", 60)
        self.look(r"ccache +disk .* free")
        kept = self.files("ccache")
        self.assertIn(names[-1], kept)
        self.assertNotIn(names[0], kept)
        self.assertGreater(len(kept), len(names) // 2)
        self.paste(quoted("docs/space.md", "set size=$"))
        size = json.loads(self.ask("show --json"))["policy"]["size"]
        self.assertEqual({"free": "5%", "free-inodes": "5%", "min-age": "0s"}, size)

    def test_backup(self):
        self.store("ccache", "before")
        self.ask("pin before")
        self.open("docs/operation.md", "Backup and restore")
        self.follow()
        self.store("ccache", "after")
        self.ask("unpin before")
        self.follow()
        wait_until(lambda: self.keys("ccache") == {"before", "after"}, lambda: f"both entries ({self.ask('ls')})")
        self.assertEqual("before\n", self.ask("pin"))

    def test_monitoring(self):
        def answer(path):
            return self.machine.run(f"curl -s '127.0.0.1:9090/api/v1/{path}'").stdout

        self.machine.install("prometheus")
        self.addCleanup(self.machine.run, "systemctl stop prometheus")
        self.open("docs/operation.md", "Monitoring")
        self.edit(fenced("docs/operation.md", "Monitoring", "yaml"), "listen-metrics-urls")
        (items,) = fenced("docs/operation.md", "Monitoring", "yml")
        prometheus = yaml.safe_load(self.machine.check("cat /etc/prometheus/prometheus.yml"))
        for name, added in yaml.safe_load(items).items():
            prometheus[name] = (prometheus[name] or []) + added
        self.write("/etc/prometheus/prometheus.yml", yaml.safe_dump(prometheus))
        self.follow()
        for metric in ("leasehold_cache_entries", "etcd_server_has_leader"):
            wait_until(lambda: metric in answer(f"query?query={metric}"), lambda: f"{metric} ({answer('targets')})", 60)
        self.assertIn("LeaseholdCacheDeaf", answer("rules"))
        self.assertIn("404", self.machine.check("curl -si -X DELETE 127.0.0.1:2381/v1/caches/ccache/entries/a").split()[1])

    def test_the_steps_for_tls_keep_the_entries_and_the_group_keeps_its_sockets(self):
        self.add_cache("blobs")
        self.ask("hit --cache blobs earlier")
        self.shell.paste("pushd $(mktemp -d)")
        self.addCleanup(self.shell.paste, "popd")
        self.addCleanup(self.machine.check, f"rm {SETTINGS}")
        self.open("docs/install.md", "Give the service TLS")
        said = self.follow()
        self.assertIn("keeps its name, its entries and the settings", said)
        self.assertIn(self.blocks[-1][1].strip(), said)
        self.follow()
        self.assertIn("ccache", self.machine.check(f"cat {SETTINGS}"))
        self.assertNotIn("has stopped", self.ask("doctor"))
        hit = "curl -fsS -X POST https://localhost:7379/v1/caches/blobs/hit/remote"
        self.paste(f"if {hit} --cacert cluster/client/ca.crt; then false; fi; {hit} {re.search('--cacert.*client.key', said)[0]}")
        local = "curl -fsS --unix-socket /run/leasehold/api.sock -X POST http://s/v1/caches/blobs/hit/local"
        self.paste(f"if sudo -u www-data {local}; then false; fi; {local}")
        self.paste("curl -fsS --unix-socket /run/leasehold/events.sock 'http://s/v1/events?name=me&limit=1'")
        self.assertEqual({"earlier", "remote", "local"}, self.keys("blobs"))
        self.paste(re.search("sudo install .*", self.paste("leasehold cluster renew --days 4000"))[0])
        wait_until(lambda: self.machine.run(
            "openssl s_client -connect localhost:7379 </dev/null | openssl x509 -checkend 330000000").returncode == 0,
            "the renewal")
        self.assertNotRegex(self.ask("doctor"), "[✗!] +certificate")
        self.open("docs/operation.md", "Backup and restore")
        self.machine.check("rm -rf /var/lib/leasehold.old")
        self.follow(2)
        self.assertEqual({"earlier", "remote", "local"}, self.keys("blobs"))

    def add_cache(self, name):
        self.machine.check(f"echo '    {name}:' >>{SETTINGS} && systemctl restart leasehold-node")

    def test_a_typo_fails_the_reload_and_the_doctor_names_it_and_a_stopped_service(self):
        self.machine.check(f"sed -i 's/ttl: 7d/tll: 3d/' {SETTINGS}")
        self.assertNotEqual(0, self.machine.run("systemctl reload leasehold-node").returncode)
        self.wait_for("doctor", "the last reload was refused")
        self.assertRegex(self.ask("doctor"), r"✗ +config .*leasehold.yaml:\d+.*tll")
        self.machine.check(f"sed -i 's/tll: 3d/ttl: 1w/' {SETTINGS} && systemctl reload leasehold-node")
        wait_until(lambda: "reload" not in self.ask("doctor"), "the end of the fault")
        self.machine.check("systemctl stop leasehold-node")
        self.assertIn("systemctl status leasehold-node", self.ask("doctor"))

    def test_a_janitor_is_refused_for_an_unknown_cache_and_told_of_a_folder_that_its_unit_protects(self):
        def start(cache):
            self.addCleanup(self.machine.run, f"systemctl stop leasehold-janitor@{cache}")
            self.assertNotEqual(0, self.machine.run(f"systemctl start leasehold-janitor@{cache}").returncode)
            return lambda: self.machine.check(f"journalctl -u leasehold-janitor@{cache}")

        log = start("cache")
        wait_until(lambda: 'no cache is called "cache"; configured: ccache' in log(), log)
        self.assertNotIn("janitor-cache", self.ask("ls --subscribers"))
        self.add_cache("blobs")
        self.machine.check("""
            install -d -o www-data /srv/blobs && echo ROOT=/srv/blobs >/etc/leasehold/janitor-blobs.env""")
        log = start("blobs")
        wait_until(lambda: "ReadWritePaths=/srv/blobs" in log(), log)


if __name__ == "__main__":
    unittest.main()

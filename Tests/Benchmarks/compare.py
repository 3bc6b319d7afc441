"""The table of what one member does, or three, beside etcd (and Redis 7 where leases have it as their peer), as
markdown.

Sections, in their order:
  clean      `leasehold clean` and `scan` beside find, bfs, systemd-tmpfiles and du
  folder     `leasehold watch` beside find, tmpreaper and systemd-tmpfiles, on a million files
  releases   `clean` and the first pass of `watch` beside the builds of --against; only where --only names it
  decisions  the evictions beside other policies, and `advise` beside replays, on builds from a git history; only where
             --only names it
  engine     `leasehold watch --engine` beside `docker system df`, on a thousand images; only where --only names it
  handler    calls to the Go handler of the manual, beside a plain HTTP client; only where --only names it
  call-costs the CPU and the speed of calls, beside the builds of --against; only where --only names it
  use-order  hits that three members write behind, beside the builds of --against; only where --only names it
  full-cache a cache that its callback keeps full, beside Redis and the builds of --against; only where --only names it
  library    Examples/SwiftCache with and without the library LeaseholdClient; only where --only names it
  requests   put, txn, range, lease grant, keepalive
  callers    put by 100, 1,000 and 10,000 callers
  leases     grants with a key, renewals
  storm      a million leases due within one second, and a million evictions of cache entries
  footprint  memory of live leases, idle CPU, restart
  watch      many watchers, and watchers that do not read
  hits       the sidecar's hook
  callbacks  the sidecar's evictions, as a subscriber gets them
  cluster    what requests has, on three members of each; some minutes more, so only where --only names it
  entries    the life of 100,000 and of a million cache entries beside Redis; half an hour, so only where
             --only names it
  scale      time and memory of one and of ten million cache entries; a quarter of an hour, so only where
             --only names it
  fleet      fifty sidecars that are attached to three members; only where --only names it
  space      a size limit under load through nginx, beside an exact LRU; as root, and only where --only names it
  goals      the goals of the product's performance, and whether they are reached; half an hour, so only where --only
             names it

Three members are all on this machine; CPU is their sum. The load's connections are shared out evenly among them, by
etcd's tool with three --endpoints and by an h2load for each; a member that answers sooner is asked more. Puts by one
caller go to the leader, and again to a follower. With --tls the members speak mutual TLS to each other too."""

import argparse
import contextlib
import importlib
import os
import shutil
import signal
import sys
import tempfile
import traceback

import call_costs
import callbacks
import clean
import decisions
import engine
import entries
import fleet
import folder as folder_job
import footprint
import full_cache
import goals
import handler
import library
import loads
import releases
import sampling
import scale
import servers
import space
import stored_hits
import tables
import tools

ROUND_SECONDS = 2.5
QUICK_SECONDS = 1.0
HIT_KEYS = 16_384
QUICK_LEASES = 100_000
SMALLER_LEASES = 1_000_000
# Leases and cache entries of the goals, unless others are chosen.
GOAL_COUNT = 10_000_000
# Sections without etcd, which do not need the tools that take minutes to build.
ALONE = {
    "clean", "decisions", "engine", "entries", "fleet", "folder", "handler", "library", "releases", "scale", "space", "hits",
    "callbacks", "full-cache", "call-costs", "use-order"}


def options():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--leasehold", required=True, help="the executable (Tests/Benchmarks/run builds it)")
    parser.add_argument("--etcd", help="another etcd, or a server with its flags; default: the newest packaged one")
    parser.add_argument("--against", action="append", default=[], metavar="PROGRAM",
                        help="another build, for releases, requests, entries, full-cache, call-costs and use-order")
    parser.add_argument("--quick", action="store_true", help="one short round, a tenth of the leases")
    parser.add_argument("--rounds", type=int, help="default 3, with --quick 1")
    parser.add_argument("--seconds", type=float, help=f"of each measurement; default about {ROUND_SECONDS}")
    parser.add_argument("--tls", nargs="?", const="mutual", choices=("mutual", "server"), help="mutual TLS, for what can "
                        "show a certificate; with 'server' clients show none, and h2load can ask, which costs them least")
    parser.add_argument("--only", default="", metavar="NAMES",
                        help="sections, or parts of loads' names, separated by commas")
    parser.add_argument("--leases", type=int, help="live leases of the footprint; default 1,000,000. With more, such as "
                        "10,000,000, both are measured. In goals: the leases of the restart; default 10,000,000")
    parser.add_argument("--entries", type=int, help="the files of folder; default 1,000,000. In goals and scale: the "
                        "cache entries; default 10,000,000. In full-cache: the larger cache; default 1,000,000")
    parser.add_argument("--history", metavar="FOLDER", help="the git repository of decisions; default this one")
    parser.add_argument("--dir", help="where the data directories are made; default the temporary folder")
    return parser.parse_args()


class Context:
    """The settings of a section, and the servers that it may start."""

    def __init__(self, chosen, folder):
        self.quick = chosen.quick
        self.tls = chosen.tls
        self.is_mutual = chosen.tls == "mutual"
        self.folder = folder
        self.entries = chosen.entries
        self.history = chosen.history
        self.seconds = chosen.seconds or (QUICK_SECONDS if chosen.quick else ROUND_SECONDS)
        self.rounds = chosen.rounds or (1 if chosen.quick else 3)
        self.leasehold = chosen.leasehold
        self.other_builds = chosen.against
        self.names = [name.strip() for name in chosen.only.split(",") if name.strip()]
        self.is_alone = bool(self.names) and ALONE.issuperset(self.names)
        self.tool = None if self.is_alone else tools.benchmark()
        self.etcd = chosen.etcd or (None if self.is_alone else tools.etcd())
        self.etcd_title = self.etcd and tools.title(self.etcd)
        most = chosen.leases or (QUICK_LEASES if chosen.quick else SMALLER_LEASES)
        self.lease_counts = sorted({min(most, SMALLER_LEASES), most})
        many = GOAL_COUNT // 10 if chosen.quick else GOAL_COUNT
        self.restarted_leases, self.live_entries = chosen.leases or many, chosen.entries or many
        self.identity = servers.Identity(
            chosen.leasehold, os.path.join(folder, "pki"), asks_clients=self.is_mutual) if chosen.tls else None

    def wants(self, section):
        return not self.names or section in self.names

    def named(self, section, candidates):
        """The loads of a section that were selected."""
        if self.wants(section):
            return candidates
        return [load for load in candidates
                if any(name in load.name for name in self.names if name not in SECTIONS)]

    @contextlib.contextmanager
    def own(self, thing):
        """Stops `thing` at the end."""
        try:
            yield thing
        finally:
            thing.stop()

    @contextlib.contextmanager
    def serving(self, kind, name, identity=None, build=None):
        """A new member or cluster on an empty directory, healthy. It is stopped and its data removed at the end. `identity`:
        TLS for this server, where --tls does not choose it for all. `build`: one of --against."""
        folder = tempfile.mkdtemp(dir=self.folder)
        binary = self.etcd if kind in (servers.Etcd, servers.EtcdCluster) else build or self.leasehold
        server = kind(name, binary, os.path.join(folder, name.replace(" ", "-")), identity or self.identity)
        try:
            server.await_health()
            yield server
        finally:
            server.stop()
            shutil.rmtree(folder, ignore_errors=True)

    def compare(self, chosen, prepare, what="load"):
        """Runs loads on etcd and on leasehold alternately and prints the results side by side."""
        with contextlib.ExitStack() as stack:
            etcd = stack.enter_context(self.serving(servers.Etcd, "etcd"))
            own, *others = [stack.enter_context(self.serving(servers.Leasehold, "leasehold", build=build))
                            for build in [self.leasehold, *self.other_builds]]
            self.compare_both([etcd, own], chosen, prepare, what, others)

    def compare_both(self, both, chosen, prepare, what, others=()):
        for server in [*both, *others]:
            prepare(server)
        results = sampling.measure([*both, *others], chosen, self.rounds)
        tables.print_comparison({name: figures[:2] for name, figures in results.items()}, self.etcd_title, what)
        for place, other in enumerate(others, start=2):
            print()
            tables.print_comparison({name: (figures[place], figures[1]) for name, figures in results.items()}, other.binary, what)


# ---- The sections ----------------------------------------------------------------------------------------------------

def requests(context):
    chosen = context.named("requests", loads.against_etcd(context.tool, context.seconds, context.is_mutual))
    return chosen and (lambda: context.compare(chosen, loads.prepare))


def callers(context):
    chosen = context.named("callers", loads.callers(context.tool, context.seconds))
    return chosen and (lambda: context.compare(chosen, lambda _: None, "callers at once"))


def leases(context):
    if context.tls:
        return None
    chosen = context.named("leases", loads.leases(context.seconds, context.lease_counts[0]))
    return chosen and (lambda: leases_and_redis(context, chosen))


def leases_and_redis(context, chosen):
    context.compare(chosen, lambda server: loads.prepare_leases(server, context.lease_counts[0]), "leases")
    loads.print_redis_renewals(context)


def whole(name, module):
    """A section that is measured as a whole, in cleartext."""
    return lambda context: None if context.tls or not context.wants(name) else (lambda: module.run(context))


def modules(name, *parts):
    """A section of several modules, in cleartext. The `run(context)` of each prints its own table."""
    def section(context):
        if context.tls or not context.wants(name):
            return None

        def run():
            problems = []
            for place, part in enumerate(parts):
                if place > 0:
                    print()
                # A failed part must not prevent the results of the others.
                try:
                    importlib.import_module(part).run(context)
                except (Exception, SystemExit) as problem:
                    problems.append(str(problem))
            if problems:
                raise SystemExit("; ".join(problems))

        return run

    return section


def hits(context):
    chosen = [] if context.tls else context.named("hits", loads.hits(context.seconds))

    def run():
        with context.serving(servers.LeaseholdWithSidecar, "leasehold with sidecar") as server:
            for cache in ("calm", "busy"):
                loads.register(server, cache, HIT_KEYS)
            results = sampling.measure([server], chosen, context.rounds)
        with context.serving(servers.LeaseholdWithSidecarByTCP, "leasehold with sidecar") as server:
            loads.register(server, "calm", HIT_KEYS)
            results |= sampling.measure([server], loads.single_hits(context.seconds, " by TCP"), context.rounds)
        with context.serving(servers.LeaseholdWithSidecarOnOneCore, "leasehold with sidecar") as server, \
                servers.on_other_cores():
            loads.register(server, "calm", HIT_KEYS)
            chosen_there = loads.single_hits(context.seconds, ", the server on one core")[:1]
            results |= sampling.measure([server], chosen_there, context.rounds)
        tables.print_hits(results)

    return run if chosen else None


def when_named(name, section):
    """A section that runs only where --only names it."""
    return lambda context: section(context) if name in context.names else None


def cluster(context):
    chosen = loads.cluster(context.tool, context.seconds, context.is_mutual)

    def run():
        with context.serving(servers.EtcdCluster, "etcd") as etcd, \
                context.serving(servers.LeaseholdCluster, "leasehold") as leasehold:
            both = [etcd, leasehold]
            before = [server.leader_changes() for server in both]
            context.compare_both(both, chosen, loads.prepare, "load on three members")
            changes = [server.leader_changes() - seen for server, seen in zip(both, before)]
        if any(changes):
            print("\nThe leader changed meanwhile: "
                  + ", ".join(f"{server.name} {number} ×" for server, number in zip(both, changes)) + ".")

    return run


SECTIONS = {
    "clean": when_named("clean", whole("clean", clean)), "decisions": when_named("decisions", whole("decisions", decisions)),
    "folder": whole("folder", folder_job), "engine": when_named("engine", whole("engine", engine)),
    "releases": when_named("releases", whole("releases", releases)), "entries": when_named("entries", whole("entries", entries)),
    "requests": requests, "callers": callers, "leases": leases, "storm": modules("storm", "storm", "eviction_storm"),
    "footprint": whole("footprint", footprint), "watch": modules("watch", "watchers", "slow_watchers"), "hits": hits,
    "callbacks": whole("callbacks", callbacks), "cluster": when_named("cluster", cluster),
    "scale": when_named("scale", whole("scale", scale)), "fleet": when_named("fleet", whole("fleet", fleet)),
    "handler": when_named("handler", whole("handler", handler)),
    "call-costs": when_named("call-costs", whole("call-costs", call_costs)),
    "use-order": when_named("use-order", whole("use-order", stored_hits)),
    "full-cache": when_named("full-cache", whole("full-cache", full_cache)),
    "library": when_named("library", whole("library", library)),
    "space": when_named("space", whole("space", space)), "goals": when_named("goals", whole("goals", goals))}

# The targets for the figures of each section.
TARGETS = {
    "requests": "range: a fifth of etcd's CPU, a tenth with mutual TLS, and three times its rate where the client is not "
    "the limit; put and txn: a quarter, an eighth with mutual TLS, p50 of one caller not above etcd's; grant: a "
    "fifteenth; keepalive: four times the rate on streams of their own, twice when pipelined",
    "callers": "no slower by 10,000 callers than by 100",
    "leases": "renewals durable, and not slower than etcd's and Redis', which are not",
    "storm": "1,000,000 gone durably within 10 s; put p99 meanwhile at most twice the calm one, also while 1,000,000 "
    "entries are evicted",
    "footprint": "10,000,000 leases in 4 GiB of anonymous memory; 10 s to the first linearizable read; at most 1 s late "
    "beyond the outage, never early; under 1 % of a core with 1,000,000 idle leases",
    "watch": "twice etcd's events/s at 1,000 watchers; put to event p99 not above etcd's; puts at 0.8 of their calm rate "
    "beside 1,000 watchers that never read",
    "cluster": "put and txn: a quarter of etcd's CPU, an eighth with mutual TLS, p50 of one caller not above etcd's; range: "
    "a fifth, a tenth with mutual TLS; keepalive: four times the rate on streams of their own, twice when pipelined",
    "hits": "coalesced: 50 k/s on one core singly, 500 k/s in batches, p99 under 1 ms at half load; renewing: 20 k/s "
    "singly, 200 k/s in batches",
    "callbacks": "p99 at most 1 s behind the deadline under load; 100 k events/s to one subscriber in batches",
}


WIRES = {None: ", cleartext", "mutual": ", mutual TLS", "server": ", TLS without clients' certificates"}


def setting(context):
    """How many members are measured, and how they are reached."""
    if context.names in (["clean"], ["decisions"], ["engine"], ["folder"], ["releases"], ["scale"]):
        return "One process"
    if context.names == ["goals"]:
        return "One member or three, in cleartext or by mutual TLS, as the rows say"
    return ("Three members" if context.names == ["cluster"] else "One member") + WIRES[context.tls]


def command():
    """The command as the user typed it: the wrapper adds the executable's path."""
    arguments = sys.argv[1:]
    if "--leasehold" in arguments:
        place = arguments.index("--leasehold")
        del arguments[place:place + 2]
    return " ".join(["Tests/Benchmarks/run", *arguments])


def give_up(*_):
    raise KeyboardInterrupt


def main():
    chosen = options()
    # Remove servers and data directories also when the run is terminated from outside.
    signal.signal(signal.SIGTERM, give_up)
    folder = tempfile.mkdtemp(prefix="leasehold-benchmark.", dir=chosen.dir)
    failed = []
    try:
        context = Context(chosen, folder)
        if context.is_mutual and not context.tool:
            raise SystemExit("--tls needs etcd's benchmark tool")
        print(f"`{command()}`\n")
        once = "memory" if context.names == ["goals"] else "storms and footprints"
        print(f"{setting(context)}, loopback; {tables.machine()}; medians of "
              f"{context.rounds} round{'s' if context.rounds > 1 else ''} of about {context.seconds:g} s, "
              f"{once} once; load average before {os.getloadavg()[0]:.1f}"
              + ("" if context.tool or context.is_alone else "; without etcd's benchmark tool, which cannot be built here") + ".",
              flush=True)
        run = 0
        for name, section in SECTIONS.items():
            measured = section(context)
            if not measured:
                continue
            run += 1
            print()
            # A failed section must not prevent the results of the others.
            try:
                measured()
                if name in TARGETS:
                    print(f"\nTarget: {TARGETS[name]}.")
            except (Exception, SystemExit) as problem:
                traceback.print_exc(file=sys.stderr)
                print(f"{name}: not measured: {problem}")
                failed.append(name)
            sys.stdout.flush()
        if run == 0:
            wire = " and runs with --tls" if chosen.tls else ""
            raise SystemExit(f"nothing is called {chosen.only!r}{wire}; sections: {', '.join(SECTIONS)}")
        print(f"\nLoad average at the end {os.getloadavg()[0]:.1f}.")
    finally:
        shutil.rmtree(folder, ignore_errors=True)
    if failed:
        raise SystemExit(f"failed: {', '.join(failed)}")


if __name__ == "__main__":
    main()

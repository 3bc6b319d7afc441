"""The load generators as functions. They return the number of operations, the duration and the latencies."""

import os
import re
import subprocess
import tempfile


class Outcome:
    """`count`: completed operations; `refused`: rejected ones."""

    def __init__(self, count, seconds, p50_ms=None, p99_ms=None, refused=0):
        self.count = count
        self.seconds = seconds
        self.p50_ms = p50_ms
        self.p99_ms = p99_ms
        self.refused = refused


def run(command):
    return run_together([command])[0]


def run_together(commands):
    """Runs the commands concurrently; returns the output of each."""
    running = [subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
               for command in commands]
    ended = [process.communicate() for process in running]
    for command, process, (output, errors) in zip(commands, running, ended):
        if process.returncode != 0:
            raise SystemExit(f"{' '.join(command)}\n{output[-1000:]}{errors[-1000:]}")
    return [output for output, _ in ended]


# ---- etcd's benchmark tool -------------------------------------------------------------------------------------------

def benchmark(tool, server, connections, callers, total, arguments, may_refuse=False):
    """The connections are assigned to the server's URLs in turn. `may_refuse`: rejections with "too many requests" are counted
    and are not a failure."""
    endpoints = ",".join(url if server.identity else url.removeprefix("http://") for url in server.urls())
    command = [tool, f"--endpoints={endpoints}", f"--conns={connections}", f"--clients={callers}", "--precise"]
    if server.identity:
        command += server.identity.client_flags()
    text = run([*command, *arguments, f"--total={total}"])
    _, _, errors = text.partition("Error distribution")
    refused = sum(int(number) for number in re.findall(r"\[(\d+)\]\t", errors))
    if errors and (not may_refuse or refused >= total):
        raise SystemExit(f"{server.name}: {' '.join(arguments)}: {text[-1000:]}")
    seconds = float(re.search(r"Total:\s+([0-9.]+) secs", text)[1])
    latency = {share: float(value) * 1000 for share, value in re.findall(r"(\d+)% in ([0-9.e-]+) secs", text)}
    return Outcome(total - refused, seconds, latency.get("50"), latency.get("99"), refused)


# ---- h2load ----------------------------------------------------------------------------------------------------------

def varint(value):
    out = bytearray()
    while value > 0x7F:
        out.append(value & 0x7F | 0x80)
        value >>= 7
    out.append(value)
    return bytes(out)


def field(number, value):
    """A protobuf field: bytes or a non-negative integer."""
    if isinstance(value, int):
        return varint(number << 3) + varint(value)
    return varint(number << 3 | 2) + varint(len(value)) + value


def frame(message):
    """The gRPC encoding of a message: a flag, the length, the message."""
    return b"\0" + len(message).to_bytes(4, "big") + message


def milliseconds(seconds):
    return f"{int(seconds * 1000)}ms"


def h2load_grpc(server, method, body, seconds, connections, streams, least_answer_bytes, messages=1):
    """`least_answer_bytes`: the minimum size of a successful response; an error has status 200 too, but an empty body. If the
    server has several URLs, each gets an equal share of the connections, with its own h2load."""
    urls = server.urls()
    with tempfile.NamedTemporaryFile() as file:
        file.write(body)
        file.flush()
        texts = run_together([
            ["h2load", "-D", milliseconds(seconds), "-c", str(connections // len(urls)), "-m", str(streams), "-d",
             file.name, "-H", "content-type: application/grpc", "-H", "te: trailers", url + method] for url in urls])
    count = 0
    for text in texts:
        done = succeeded(server.name, method, text)
        data = int(re.search(r"\((\d+)\) data", text)[1])
        if data < done * least_answer_bytes:
            raise SystemExit(f"{server.name} refuses {method}: {data} bytes in {done} answers")
        count += done
    return Outcome(count * messages, seconds)


def h2load_hits(address, paths, seconds, connections):
    """HTTP/1.1, one request at a time on each connection."""
    with tempfile.TemporaryDirectory() as folder:
        text = run([*h2load_command(address, paths, connections, folder), "-D", milliseconds(seconds)])
    return Outcome(succeeded("leasehold", "hits", text), seconds)


# Connections are opened one after another, and each keeps its own rhythm, so that they never send all at once.
STAGGER_SECONDS = 0.041
# The part of the wanted rate that counts as reached.
LEAST_PACE = 0.95


def h2load_paced_hits(address, paths, per_second, seconds, connections):
    """Single requests at a fixed rate that does not depend on the server's. Returns their latencies while all connections are
    open, and the rate that was reached then."""
    ramp = connections * STAGGER_SECONDS
    total = int(per_second * (ramp + seconds))
    with tempfile.TemporaryDirectory() as folder:
        log = os.path.join(folder, "log")
        text = run([
            *h2load_command(address, paths, connections, folder), "-n", str(total), "-r", "1", "--rate-period",
            milliseconds(STAGGER_SECONDS), f"--rps={per_second / connections}", f"--log-file={log}"])
        succeeded("leasehold", "hits at a pace", text)
        with open(log) as lines:
            rows = [(int(start), int(taken)) for start, _, taken in map(str.split, lines)]
    begin = min(start for start, _ in rows) + ramp * 1e6
    taken = sorted(taken for start, taken in rows if begin <= start < begin + seconds * 1e6)
    if len(taken) < LEAST_PACE * per_second * seconds:
        print(f"The pace was missed: {len(taken) / seconds:,.0f} hits a second instead of {per_second:,}.\n", flush=True)
    p50, p99 = (taken[int(len(taken) * share)] / 1000 for share in (0.5, 0.99))
    return Outcome(total, total * seconds / len(taken), p50, p99)


def h2load_command(address, paths, connections, folder):
    list_path = os.path.join(folder, "urls")
    is_local = address.startswith("unix:")
    with open(list_path, "w") as out:
        out.writelines(f"http://{'localhost' if is_local else address}{path}\n" for path in paths)
    return ["h2load", "--h1", "-c", str(connections), "-H", ":method: POST", "-i", list_path, *(
        ["-B", address] if is_local else [])]


def succeeded(server, what, text):
    numbers = re.search(r"requests: (\d+) total, .* (\d+) done, (\d+) succeeded, (\d+) failed, (\d+) errored", text)
    done, good, failed = int(numbers[2]), int(numbers[3]), int(numbers[4])
    if done == 0 or good < done or failed > 0:
        raise SystemExit(f"{server}: {what}: {numbers[0]}")
    return done

"""How time and memory grow with the cache: the whole life of its entries, and that of a tenth of them."""

import goals

GROWTH = 10
MOST_GROWTH = 12
MIB = 1 << 20


def figures(context, count):
    """By their names and units. The time does not include the wait for the TTL."""
    life = goals.whole_life(context, "embedded", count, goals.LEAST_REGISTERED_PER_SECOND, "--compact")
    seconds, cpu = life["seconds"], {name: phase["sidecar"] * count / 1e6 for name, phase in life["cpu_us"].items()}
    return {
        ("time to register, renew and evict", "s"): seconds["register"] + seconds["hit"] + count / life["evicted_per_second"],
        ("CPU time for that", "s"): sum(cpu.values()) - cpu["compact"],
        ("time to compact their history", "s"): seconds["compact"],
        ("CPU time for the compaction", "s"): cpu["compact"],
        ("peak of anonymous memory", "MiB"): life["peak_bytes"] / MIB}


def run(context):
    many = context.live_entries
    small, large = figures(context, many // GROWTH), figures(context, many)
    print(f"| cache entries | {many // GROWTH:,} | {many:,} | growth | at most {MOST_GROWTH} × |\n|---|---|---|---|---|")
    for (what, unit), before in small.items():
        after = large[what, unit]
        print(f"| {what} | {before:,.0f} {unit} | {after:,.0f} {unit} | {after / before:.1f} × "
              f"| {'yes' if after <= MOST_GROWTH * before else 'no'} |")

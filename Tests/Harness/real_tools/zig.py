"""Zig's local and global caches. Each project has both, because a cache goes whole. The command is `zig run`, because
`zig build` first compiles its own runner, which takes minutes with an empty global cache."""

from real_tools.build_case import joined_payload
from real_tools.build_folder_case import PythonToolCase

PROGRAM = """const data = @embedFile("data");
pub fn main() void {
    _ = @import("std").os.linux.write(1, data, data.len);
}
"""


class Zig(PythonToolCase):
    profile = "Zig"
    requirement = "ziglang==0.17.*"
    outputs = (".zig-cache/o/*/main", "global/o/*/*.a")

    def __init__(self, site):
        super().__init__(site)
        self.variables |= {"ZIG_GLOBAL_CACHE_DIR": "global", "ZIG_LOCAL_CACHE_DIR": ".zig-cache"}
        self.add_secrets("fuzzed", {"build.zig": "", ".zig-cache/h/timestamp": "", ".zig-cache/f/crash": "the only copy"})

    def sources(self, project):
        return {"build.zig": "", "main.zig": PROGRAM, "data": joined_payload(project).hex()}

    def build(self, project):
        self.check_payload(project, bytes.fromhex(self.run(project, self.installation / "ziglang/zig", "run", "main.zig")))

    verify = build


CASES = [Zig]

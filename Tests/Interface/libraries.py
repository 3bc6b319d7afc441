"""The public declarations of the package's libraries, from the modules in the build folder."""

import json
import os
import re
import subprocess
import tempfile
from pathlib import Path

from harness import REPOSITORY, leasehold

# Each library with the modules that declare its interface.
LIBRARIES = {
    "EtcdClient": ["EtcdClient"], "Coordination": ["Coordination", "CoordinationCore"], "LeaseholdClient": ["LeaseholdClient"]}


def build_folder():
    return Path(os.environ.get("TEST_BUILD_FOLDER") or Path(leasehold()).resolve().parent)


def are_built():
    """False if the program was copied to another folder."""
    return (build_folder() / "Modules").is_dir()


def lists():
    """{name of a library: {declaration: [promises]}}"""
    if not are_built():
        raise AssertionError(f"{build_folder()} holds no Modules: name a program in its build folder with LEASEHOLD")
    if not (build_folder() / "Modules/LeaseholdClient.swiftmodule").exists():
        raise AssertionError(f"{build_folder()} lacks a library: run Config/compile --target LeaseholdClient")
    return {library: declarations(library) for library in LIBRARIES}


def declarations(library):
    found, kin = {}, {}
    for module in LIBRARIES[library]:
        graph = symbol_graph(module)
        symbols = {symbol["identifier"]["precise"]: symbol for symbol in graph["symbols"]}
        for symbol in symbols.values():
            text = "".join(fragment["spelling"] for fragment in symbol["declarationFragments"])
            found.setdefault(path_of(symbol), []).append(re.sub(r"\s+", " ", text))
        kin |= kinships(graph, symbols)
    return {name: sorted(texts) + sorted(kin.get(name, [])) for name, texts in found.items()}


def path_of(symbol):
    return ".".join(symbol["pathComponents"])


def kinships(graph, symbols):
    """The conformances of types, and sets that must not grow: the cases of an enum, over which programs switch, and the
    requirements of a protocol."""
    found, cases, requirements = {}, {}, {}
    defaults = {each["target"] for each in graph["relationships"] if each["kind"] == "defaultImplementationOf"}
    for each in graph["relationships"]:
        source, target = symbols.get(each["source"]), symbols.get(each["target"])
        if source is None:
            continue
        if each["kind"] == "conformsTo":
            name = path_of(target) if target else each["targetFallback"]
            # Every Sendable type also has this conformance.
            if name != "Swift.SendableMetatype":
                found.setdefault(path_of(source), []).append(f"is {name}")
        elif each["kind"] == "memberOf" and source["kind"]["identifier"] == "swift.enum.case":
            cases.setdefault(path_of(target), []).append(source["pathComponents"][-1])
        elif each["kind"] == "requirementOf" and each["source"] not in defaults:
            requirements.setdefault(path_of(target), []).append(source["pathComponents"][-1])
    for name, names in cases.items():
        found.setdefault(name, []).append(f"has no case but {' '.join(sorted(names))}")
    for name, names in requirements.items():
        found.setdefault(name, []).append(f"asks for nothing but {' '.join(sorted(names))}")
    return found


def symbol_graph(module):
    build = build_folder()
    # The C modules that these modules import: the project's own, and those of other packages.
    maps = [*(REPOSITORY / "Sources").glob("C/*/module.modulemap"), *build.glob("*.build/module.modulemap")]
    maps += build.parents[1].glob("checkouts/*/Sources/*/include/module.modulemap")
    target = json.loads(subprocess.run(["swiftc", "-print-target-info"], check=True, capture_output=True).stdout)
    with tempfile.TemporaryDirectory() as folder:
        subprocess.run(
            ["swift", "symbolgraph-extract", "-module-name", module, "-I", build / "Modules", "-output-dir", folder,
             "-target", target["target"]["triple"], "-minimum-access-level", "public", "-skip-synthesized-members",
             "-module-cache-path", build / "ModuleCache",
             *(word for path in maps for word in ("-Xcc", f"-fmodule-map-file={path}"))], check=True)
        return json.loads((Path(folder) / f"{module}.symbols.json").read_text())

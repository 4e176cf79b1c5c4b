"""Remember the simulations that passed, so that `make test` repeats only those that a change can affect."""

import hashlib
import json
import os
import pathlib
import re
import subprocess
from collections.abc import Iterable

from suite_events import Results
from suite_plan import COMPUTING, SIMULATION, Part, module_of
from suite_run import LOGS, PROGRAM, ROOT, Outcome

BUILD = ROOT / ".build/debug"
# The digest of each module's inputs when it last passed.
PASSED = ROOT / ".build/passed-tests.json"
# These modules run only the code that they link. CrashTests starts a program, and so always runs.
SELF_CONTAINED = COMPUTING - {"CrashTests"}
OUTSIDE_SCENARIOS = ROOT.parent / "shared/fixtures/raft"
REASON = "simulations that passed before, and whose code and data are unchanged; scripts/test repeats them"


def stamps(files: Iterable[pathlib.Path]) -> list[tuple[str, int, int]]:
    return sorted((str(file), file.stat().st_size, file.stat().st_mtime_ns) for file in files if file.is_file())


def data_files() -> Iterable[pathlib.Path]:
    """The files besides the test program that can decide a result."""
    listed = subprocess.run(["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard", "Tests"],
                            cwd=ROOT, capture_output=True, check=True).stdout
    yield from (ROOT / os.fsdecode(name) for name in listed.split(b"\0") if not name.endswith(b".swift"))
    yield from OUTSIDE_SCENARIOS.rglob("*")
    libraries = subprocess.run(["ldd", PROGRAM[0]], capture_output=True, text=True, check=True).stdout
    yield from map(pathlib.Path, re.findall(r"=> (.+) \(0x", libraries))


def input_digests(modules: set[str]) -> dict[str, str]:
    """A digest of the object files and data files of each self-contained module; empty if the inputs are not known."""
    # Such a variable may select other seeds or files.
    if any(name.startswith("KV_") and name != "KV_TEST_SET" and value for name, value in os.environ.items()):
        return {}
    try:
        dependencies = json.loads((BUILD / "description.json").read_text())["targetDependencyMap"]
        linked = os.stat(PROGRAM[0]).st_mtime_ns
        data = stamps(data_files())
        digests = {}
        for module in modules & SELF_CONTAINED:
            targets = (module, *dependencies[module])
            objects = stamps(file for target in targets for file in (BUILD / f"{target}.build").rglob("*.o"))
            # The test program does not contain an object file that is newer than itself.
            if all(modified <= linked for _, _, modified in objects):
                digests[module] = hashlib.sha256(repr((objects, data)).encode()).hexdigest()
        return digests
    except (OSError, ValueError, KeyError, subprocess.CalledProcessError):
        return {}


def passed_digests() -> dict[str, str]:
    try:
        return dict(json.loads(PASSED.read_text()))
    except (OSError, ValueError, TypeError):
        return {}


def reusable(digests: dict[str, str]) -> set[str]:
    """The modules that passed with these very inputs."""
    return {module for module, _ in digests.items() & passed_digests().items()}


def forget(modules: set[str]) -> None:
    """Call this before the modules run, so that neither a failure nor an interruption leaves an earlier pass."""
    PASSED.write_text(json.dumps({name: digest for name, digest in passed_digests().items() if name not in modules}))


def remember(digests: dict[str, str], outcomes: list[Outcome]) -> None:
    """Remembers the modules in none of whose parts a test failed."""
    passed = {module_of(test) for outcome in outcomes for test in outcome.part.tests}
    passed -= {module_of(test) for outcome in outcomes if outcome.failures for test in outcome.part.tests}
    PASSED.write_text(json.dumps(passed_digests() | {name: digests[name] for name in passed & digests.keys()}))


def skipped(tests: list[str]) -> list[Outcome]:
    """The outcome that reports these tests as not repeated, if there are any."""
    results = Results(skipped=dict.fromkeys(tests, REASON))
    return [Outcome(Part(SIMULATION, "unchanged", tests), results, 0, LOGS, {})] if tests else []

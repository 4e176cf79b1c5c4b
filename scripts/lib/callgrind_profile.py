"""Sums the files that callgrind writes with --compress-strings=no."""

import collections
import pathlib
import platform
import re
import subprocess

# The entry points of glibc's allocator and of mimalloc.
ALLOCATING = re.compile(
    r"(__libc_|mi_)?(malloc|calloc|zalloc|realloc|posix_memalign|memalign|aligned_alloc)(_aligned)?([@'].*)?"
)
RETAINING = re.compile(r"swift_retain(_n)?('\d+)?")
# Callgrind counts each byte of `rep movsb` and `rep stosb` as an instruction, so glibc must not use them.
ENVIRONMENT = {
    "SWIFT_DETERMINISTIC_HASHING": "1",
    "GLIBC_TUNABLES": "glibc.cpu.x86_rep_movsb_threshold=0x40000000:glibc.cpu.x86_rep_stosb_threshold=0x40000000",
}


def this_platform() -> str:
    """Everything besides the code that the counts depend on. To Valgrind, all processors with AVX2 are one model."""
    version = subprocess.run(["swift", "--version"], capture_output=True, text=True, check=False).stdout
    swift = re.search(r"Swift version (\S+)", version)
    vectors = " with AVX2" if "avx2" in pathlib.Path("/proc/cpuinfo").read_text().split() else ""
    return f"{platform.machine()}{vectors}, Swift {swift[1] if swift else 'unknown'}, {' '.join(platform.libc_ver())}"


def module_of(symbol: str) -> str:
    if mangled := re.match(r"\$s(\d+)(\w+)", symbol):
        return mangled[2][: int(mangled[1])]
    if symbol.startswith("$s"):
        return "Swift"
    return "Swift's runtime" if "swift" in symbol else "C"


def read_profile(path: pathlib.Path) -> collections.Counter[str]:
    """Counts `instructions`, `retains`, `allocations` and `system calls`, and the instructions `in` each module."""
    counts: collections.Counter[str] = collections.Counter()
    caller = callee = module = previous = ""
    for line in path.read_text(errors="replace").splitlines():
        if line.startswith("fn="):
            caller = line[3:]
            module = f"in {module_of(caller)}"
        elif line.startswith("cfn="):
            callee = line[4:]
        elif line.startswith("calls="):
            for name, functions in (("allocations", ALLOCATING), ("retains", RETAINING)):
                if functions.fullmatch(callee) and not functions.fullmatch(caller):
                    counts[name] += int(line[6:].split()[0])
        elif line.startswith("totals:"):
            # System calls are the second event, if --collect-systime is on.
            counts.update(dict(zip(("instructions", "system calls"), map(int, line.split()[1:]), strict=False)))
        # The line after `calls=` repeats the callee's cost.
        elif (cost := re.match(r"[-+*\d]+ (\d+)", line)) and not previous.startswith("calls="):
            counts[module] += int(cost[1])
        previous = line
    return counts

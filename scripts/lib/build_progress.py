"""Turn the output of `swift build` into a progress report for scripts/build-release and scripts/build-debug.

The package manager counts each small C file as a step and each large Swift module as one too, so its numbers say little.
This filter counts the two apart. Lines that it does not know, such as errors, pass unchanged."""
import json
import re
import sys
import time
from pathlib import Path

BUILD = Path(".build")
FETCHING = re.compile(r"Fetch(ing|ed) |Comput(ing|ed) |Updat(ing|ed) |Creating working copy|Working copy of |\[\d+/\d+\] Fetching")
STEP = re.compile(r"\[\d+/\d+\] (\S+) ?(\S*) ?(.*)")
# Warnings about other people's code that every build prints; they stay in the log.
HARMLESS = re.compile(r"warning: 'swift-[\w-]+': found \d+ file\(s\) which are unhandled|\s+/.*/checkouts/.*/CMakeLists.txt$"
                      r"|remark: Incremental compilation has been disabled|.*libFoundationEssentials\.a.*the use of `mktemp'")
C_FILES_PER_LINE = 100


def count_modules(configuration, target):
    """The number of Swift modules that the target needs, or None if the build plan cannot be read."""
    try:
        plan = json.loads(next(BUILD.glob(f"*/{configuration}/description.json")).read_text())
        swift = {command["moduleName"] for command in plan["swiftCommands"].values()}
        return len(swift.intersection(plan["targetDependencyMap"][target]))
    except (StopIteration, OSError, ValueError, KeyError):
        return None


def report(lines, configuration, target, programs):
    started = time.monotonic()

    def say(text):
        minutes, seconds = divmod(int(time.monotonic() - started), 60)
        print(f"{minutes:3}:{seconds:02}  {text}", flush=True)

    is_first = not any(BUILD.glob(f"*/{configuration}/Modules/*.swiftmodule"))
    print(f"Building {', '.join(programs)}. The full output is in {BUILD}/{configuration}.log.", flush=True)
    if is_first:
        print("The first build also compiles all libraries, which takes several minutes. Later builds reuse them.", flush=True)
    is_fetching, c_files, modules, total = False, 0, set(), None
    for line in lines:
        if FETCHING.match(line):
            if not is_fetching:
                say("downloading libraries")
            is_fetching = True
        elif step := STEP.match(line):
            action, subject, file = step.groups()
            if action == "Linking":
                say(f"linked {subject}")
            elif action == "Compiling" and not file.endswith(".swift"):
                c_files += 1
                if c_files % C_FILES_PER_LINE == 0:
                    say(f"compiled {c_files} C and C++ files (mostly BoringSSL, for TLS)")
            elif action == "Compiling" and subject not in modules and subject != target:
                modules.add(subject)
                # Only the first build is known to compile every module.
                total = total or (is_first and count_modules(configuration, target))
                say(f"compiled module {len(modules)} of {total}: {subject}" if total else f"compiled {subject}")
        elif line.startswith(("Build of target", "Build of product")):
            say("done")
        elif not line.startswith("Building for ") and not HARMLESS.match(line):
            print(line, end="", flush=True)


if __name__ == "__main__":
    sys.stdin.reconfigure(errors="replace")
    try:
        report(sys.stdin, sys.argv[1], sys.argv[2], sys.argv[3:])
    except KeyboardInterrupt:
        sys.exit(130)

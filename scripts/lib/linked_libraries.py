"""Record the libraries that a program was linked from, and collect their notices. scripts/dist calls this.

`describe` reads the linker's list of input files, and writes `licenses/` and `libraries.json` to a folder.
`pin` makes the next build use the Swift packages of such a record, and `compare` checks that it did.
"""

import argparse
import dataclasses
import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
RESOLVED = ROOT / "Package.resolved"
NOTICE_NAME = re.compile(r"(licen[cs]e|notices?|copying)(\.(txt|md))?", re.IGNORECASE)
# Debian's copyright files refer to these texts instead of repeating them.
COMMON_LICENCE = re.compile(r"/usr/share/common-licenses/([\w.+-]*\w)")

Record = dict[str, Any]


class RecordError(Exception):
    """The record cannot be written or followed."""


@dataclasses.dataclass
class Library:
    version: str
    # The files to ship, by their name under the library's folder in licenses/.
    notices: dict[str, Path]


def output_of(*command: str | Path) -> str:
    return subprocess.run(command, capture_output=True, text=True, check=False).stdout.strip()


def toolchain() -> Path:
    return Path(json.loads(output_of("swiftc", "-print-target-info"))["paths"]["runtimeResourcePath"]).parents[1]


def commit() -> str:
    head = output_of("git", "-C", ROOT, "rev-parse", "--verify", "-q", "HEAD")
    if not head:
        return os.environ.get("KV_COMMIT") or "unknown"
    return head + ("-modified" if output_of("git", "-C", ROOT, "status", "--porcelain", "-uno") else "")


def source_of(object_file: Path) -> Path | None:
    """Returns a source file of an object's module, or None if the package manager did not build the object."""
    module = next((folder for folder in object_file.parents if folder.suffix == ".build"), None)
    if module is None:
        return None
    if (module / "sources").exists():
        return Path((module / "sources").read_text().splitlines()[0].strip("'"))
    # A C compiler's list of dependencies has the source on its second line.
    return Path(object_file.with_suffix(".d").read_text().splitlines()[1].strip(" \\").replace("\\ ", " "))


def add_swift_package(libraries: dict[str, Library], source: Path, versions: dict[str, str]) -> None:
    checkout = next((folder for folder in source.parents if folder.parent.name == "checkouts"), None)
    if checkout is None or checkout.name.lower() not in versions:
        return
    library = libraries.setdefault(checkout.name, Library(versions[checkout.name.lower()], {}))
    # Code that a package has copied from elsewhere keeps its notice in its own folder.
    for folder in source.parents[: source.parents.index(checkout) + 1]:
        for file in folder.iterdir():
            if NOTICE_NAME.fullmatch(file.name):
                library.notices[str(file.relative_to(checkout))] = file


def debian_library(file: Path) -> tuple[str, Library]:
    # Since /lib became a link, dpkg may know a file under either name.
    for name in (str(file), str(file).removeprefix("/usr")):
        if package := output_of("dpkg-query", "--search", name).partition(":")[0]:
            version = output_of("dpkg-query", "--show", "--showformat", "${Version}", package)
            return package, Library(version, {"copyright": Path("/usr/share/doc", package, "copyright")})
    raise RecordError(f"{file} is linked, but belongs to no Debian package, so its licence is unknown")


def find_libraries(inputs: set[Path], pins: list[Record]) -> dict[str, Library]:
    versions = {pin["identity"]: pin["state"].get("version", pin["state"]["revision"]) for pin in pins}
    swift = toolchain()
    swift_version = output_of("swiftc", "--version").splitlines()[0].removeprefix("Swift version ")
    libraries: dict[str, Library] = {}
    for file in sorted(inputs):
        if file.is_relative_to(swift.resolve()):
            libraries["swift"] = Library(swift_version, {"LICENSE.txt": swift / "share/swift/LICENSE.txt"})
        elif source := source_of(file):
            add_swift_package(libraries, source, versions)
        else:
            libraries.update([debian_library(file)])
    return libraries


def read_inputs(trace: Path, work: Path) -> set[Path]:
    """Reads the output of the linker's --trace. The archive in `work` stands for the objects taken from it."""
    members = [Path(line) for line in (work / "members").read_text().splitlines()]
    inputs: set[Path] = set()
    for line in trace.read_text().splitlines():
        name, member = re.findall(r"^(.*?)(?:\(([^()]*)\))?$", line)[0]
        if not name.startswith("/"):
            continue
        file = Path(name).resolve()
        if file == work / "libraries.a":
            inputs.update(path.resolve() for path in members if path.name == member)
        elif file.is_file() and not file.is_relative_to(work):
            inputs.add(file)
    return inputs


def copy_notices(libraries: dict[str, Library], folder: Path) -> None:
    for name, library in libraries.items():
        if not library.notices:
            raise RecordError(f"{name} is linked, but has no licence file")
        for path, file in library.notices.items():
            (folder / name / path).parent.mkdir(parents=True, exist_ok=True)
            shutil.copyfile(file, folder / name / path)
            for text in COMMON_LICENCE.findall(file.read_text(errors="replace")):
                if (common := Path("/usr/share/common-licenses", text)).exists():
                    shutil.copyfile(common, folder / text)


def describe(trace: Path, work: Path, out: Path) -> None:
    resolved = json.loads(RESOLVED.read_text())
    libraries = find_libraries(read_inputs(trace, work.resolve()), resolved["pins"])
    shutil.rmtree(out, ignore_errors=True)
    copy_notices(libraries, out / "licenses")
    versions = {name: library.version for name, library in sorted(libraries.items())}
    record = {"commit": commit(), "libraries": versions, "resolved": resolved}
    (out / "libraries.json").write_text(json.dumps(record, indent=2) + "\n")


def read_record(file: Path) -> Record:
    try:
        record: Record = json.loads(file.read_bytes())
        if not {"commit", "libraries", "resolved"} <= set(record):
            raise ValueError("a part is missing")
    except (OSError, TypeError, ValueError) as error:
        raise RecordError(f"cannot read {file} as a package's libraries.json: {error}") from error
    return record


def pin(file: Path) -> None:
    RESOLVED.write_text(json.dumps(read_record(file)["resolved"], indent=2) + "\n")


def compare(file: Path, built_file: Path) -> None:
    """Fails if a Swift package differs. Other libraries come from the machine, so a difference is only named."""
    wanted, built = read_record(file), read_record(built_file)
    pinned = {pin["identity"] for pin in built["resolved"]["pins"]}
    if wanted["commit"] != built["commit"]:
        print(f"note: the record is from commit {wanted['commit']}, and this build from {built['commit']}")
    for name, version in built["libraries"].items():
        if (recorded := wanted["libraries"].get(name, "no version")) != version:
            difference = f"{name} has version {version}, but the record has {recorded}"
            if name.lower() in pinned:
                raise RecordError(f"{difference}; check out commit {wanted['commit']}, and build again")
            print(f"note: {difference}; install that version to build the same program")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("action", choices=["describe", "pin", "compare"])
    parser.add_argument("paths", type=Path, nargs="+", help="TRACE WORK OUT, or RECORD, or RECORD NEW_RECORD")
    options = parser.parse_args()
    try:
        match options.action:
            case "describe":
                describe(*options.paths)
            case "pin":
                pin(*options.paths)
            case _:
                compare(*options.paths)
    except RecordError as error:
        print(f"scripts/dist: {error}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())

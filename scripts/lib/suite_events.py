"""Read the results of a test process from the event stream of Swift Testing."""

import dataclasses
import json
import re
from collections.abc import Iterable


@dataclasses.dataclass
class Results:
    """What became of each test, by its name."""

    seconds: dict[str, float] = dataclasses.field(default_factory=dict)
    # The reason of each test that was skipped.
    skipped: dict[str, str] = dataclasses.field(default_factory=dict)
    # The messages of each test or suite that failed.
    issues: dict[str, list[str]] = dataclasses.field(default_factory=dict)
    # The tests that began and did not end.
    unfinished: list[str] = dataclasses.field(default_factory=list)

    @property
    def passed(self) -> list[str]:
        return [name for name in self.seconds if name not in self.issues]


def without_place(identifier: str) -> str:
    """The name of a test. Its identifier may end with its place in the source."""
    return re.sub(r"/[^/]+\.swift:\d+:\d+$", "", identifier)


def read(lines: Iterable[str]) -> Results:
    results = Results()
    functions: dict[str, str] = {}
    started: dict[str, float] = {}
    for line in lines:
        # A crash may cut off the last line.
        if not line.endswith("\n"):
            break
        record = json.loads(line)
        payload = record["payload"]
        if record["kind"] == "test":
            if payload["kind"] == "function":
                functions[payload["id"]] = without_place(payload["id"])
            continue
        identifier = payload.get("testID", "outside any test")
        texts = [message["text"] for message in payload.get("messages", [])]
        if payload["kind"] == "issueRecorded" and not payload["issue"]["isKnown"]:
            place = payload["issue"].get("sourceLocation", {})
            where = f"{place.get('fileID', '?')}:{place.get('line', '?')}"
            results.issues.setdefault(functions.get(identifier, identifier), []).append("\n".join([where, *texts]))
        if identifier not in functions:
            continue
        name = functions[identifier]
        if payload["kind"] == "testStarted":
            started[name] = payload["instant"]["absolute"]
        elif payload["kind"] == "testEnded":
            results.seconds[name] = payload["instant"]["absolute"] - started.pop(name)
        elif payload["kind"] == "testSkipped":
            reason = " ".join(texts).partition(" skipped")[2].lstrip(':" ').rstrip('." ')
            results.skipped[name] = reason or "no reason was given"
    results.unfinished = list(started)
    return results

"""Read the long timeouts that keep a busy machine from disturbing the cluster of a check."""

import pathlib

FILE = pathlib.Path(__file__).resolve().parents[2] / "Tests/Fixtures/patience.txt"


def settings() -> dict[str, str]:
    return dict(line.split("=") for line in FILE.read_text().splitlines() if not line.startswith("#"))


def variables() -> dict[str, str]:
    """The settings as environment variables of kvnode."""
    return {"KVNODE_" + path.upper().replace(".", "_"): value for path, value in settings().items()}

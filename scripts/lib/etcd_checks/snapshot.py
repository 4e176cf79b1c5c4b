"""Save kv's keyspace with etcdctl, restore the file into etcd, and bring etcd's own snapshot back into kv."""

import contextlib
import json
import time
from base64 import b64decode
from collections.abc import Iterator
from itertools import zip_longest
from pathlib import Path

from benchmark.etcd import TRANSACTION_PUTS_MAX, snapshot_tool
from benchmark.figure import JSON
from check_steps import CheckError, expect, run, say
from etcd_checks import differences
from etcd_checks.client import EVERYTHING, GRPCClient, revision_of
from etcd_checks.pair import BRIEF
from etcd_checks.random_requests import RandomRequests
from etcd_checks.trial import Trial, ports_of

# About 200 MB at --scale 1. Even the quick run's share needs three levels of pages.
FILLER_KEYS = 200_000
VALUE_SIZES = (0, 30, 100, 300, 700, 700, 2_100, 4_100)
WRITES = 100
COMMAND_SECONDS = 3_600


def same(what: str, ours: object, theirs: object) -> None:
    for path, our, their in differences.mismatches(ours, theirs):
        raise CheckError(f"{what}{path} is {BRIEF.repr(our)} in kv, but {BRIEF.repr(their)} in etcd")


def connect(trial: Trial, port: int) -> GRPCClient:
    return trial.enter_context(contextlib.closing(GRPCClient(port)))


def revision(store: GRPCClient) -> int:
    return revision_of(store.must("Range", key=b"a"))


def pages(store: GRPCClient, at: int = 0, start: bytes = b"\0", end: bytes = b"\0") -> Iterator[object]:
    """The keys at a revision, or the refusal to read them."""
    while True:
        answer = store.call("Range", {"key": start, "range_end": end, "revision": at, "limit": 20_000})
        yield answer.get("kvs", answer.get("message"))
        if not answer.get("more"):
            return
        start = b64decode(answer["kvs"][-1]["key"]) + b"\0"


def leases(store: GRPCClient) -> JSON:
    ids = [lease["ID"] for lease in store.must("LeaseLeases").get("leases", [])]
    answers = [store.must("LeaseTimeToLive", ID=int(lease), keys=True) for lease in ids]
    return {answer["ID"]: [answer["grantedTTL"], sorted(answer.get("keys", []))] for answer in answers}


def events(store: GRPCClient, first: int, last: int) -> list[JSON]:
    stream = store.stream("Watch", {"create_request": {**EVERYTHING, "start_revision": first}})
    found: list[JSON] = []
    while not found or int(found[-1]["kv"]["mod_revision"]) < last:
        found += stream.next().get("events", [])
    stream.close()
    return found


def compare_content(kv: GRPCClient, etcd: GRPCClient) -> None:
    for ours, theirs in zip_longest(pages(kv), pages(etcd)):
        same("the keys", ours, theirs)
    same("the leases", leases(kv), leases(etcd))


def write_randomly(random: RandomRequests, *stores: GRPCClient) -> None:
    """Ends with a deletion, whose revision no key shows."""
    kinds = ("Put", random.put), ("Txn", random.transaction), ("LeaseGrant", random.grant)
    calls = [(method, make()) for method, make in random.choices(kinds, (6, 3, 1), k=WRITES)]
    for method, request in [*calls, ("Put", {"key": b"last"}), ("DeleteRange", {"key": b"last"})]:
        for store in stores:
            store.call(method, request)


def fill(kv: GRPCClient, random: RandomRequests, count: int) -> None:
    for start in range(0, count, TRANSACTION_PUTS_MAX):
        numbers = range(start, min(count, start + TRANSACTION_PUTS_MAX))
        puts = [{"key": b"filler/%09d" % n, "value": random.randbytes(random.choice(VALUE_SIZES))} for n in numbers]
        kv.must("Txn", success=[{"request_put": put} for put in puts])
    kv.must("Put", key=b"large", value=random.randbytes(1_200_000))


def save(trial: Trial, port: int) -> Path:
    file = trial.new_folder("snapshot") / "snapshot.db"
    run("etcdctl", "--endpoints", f"127.0.0.1:{port}", "snapshot", "save", file, seconds=COMMAND_SECONDS)
    return file


def restore(trial: Trial, file: Path, kv: GRPCClient) -> tuple[GRPCClient, int]:
    status = json.loads(run(snapshot_tool(), "snapshot", "status", file, "-w", "json", seconds=COMMAND_SECONDS))
    expect("the file's revision", status["revision"], revision(kv))
    port = trial.single_etcd(file)
    etcd = connect(trial, port)
    same("the revision", revision(kv), revision(etcd))
    compare_content(kv, etcd)
    return etcd, port


def check_saving(trial: Trial, random: RandomRequests) -> tuple[GRPCClient, int]:
    """Returns the restored etcd, and its port."""
    kv_port = ports_of(trial.kv(1 if trial.options.is_quick else 3))[-1]
    kv = connect(trial, kv_port)
    write_randomly(random, kv)
    kv.must("DeleteRange", key=random.keys[0])
    fill(kv, random, int(FILLER_KEYS * trial.options.scale))
    compacted = revision(kv)
    kv.must("Compact", revision=compacted)
    write_randomly(random, kv)

    began = time.monotonic()
    file = save(trial, kv_port)
    megabytes, seconds = file.stat().st_size / 1e6, time.monotonic() - began
    say(f"  etcdctl saved {megabytes:,.1f} MB in {seconds:.2f} s: {megabytes / seconds:,.0f} MB/s")
    etcd, port = restore(trial, file, kv)
    last = revision(kv)
    for past in range(compacted - 1, last + 2):
        same(f"revision {past}", *(list(pages(store, past, end=b"filler")) for store in (kv, etcd)))
    same("the events", *(events(store, compacted + 1, last) for store in (kv, etcd)))

    write_randomly(random, kv, etcd)
    for store in (kv, etcd):
        store.must("DeleteRange", key=b"filler/000000010", range_end=b"filler/000000700")
        store.must("Compact", revision=revision(store), physical=store is etcd)
    etcd.must("Defragment")
    write_randomly(random, kv, etcd)
    same("the revision", revision(kv), revision(etcd))
    compare_content(kv, etcd)
    say("  the restored etcd has kv's keys, history and leases, also after writes, a compaction and a defragmentation")
    return etcd, port


def check_importing(trial: Trial, etcd: GRPCClient, etcd_port: int) -> None:
    cluster = trial.kv(1)
    cluster.kvctl("etcd", "import", save(trial, etcd_port), timeout=COMMAND_SECONDS)
    port = ports_of(cluster)[0]
    kv = connect(trial, port)
    compare_content(kv, etcd)

    # The import's jump of the revision has no change of a key, and watches must not see one.
    returned, _ = restore(trial, save(trial, port), kv)
    jump = revision(kv)
    for store in (kv, returned):
        store.must("Put", key=b"next")
    same("the events", *(events(store, jump, jump + 1) for store in (kv, returned)))
    returned.must("Compact", revision=jump + 1, physical=True)
    compare_content(kv, returned)
    say("  kv imports etcd's snapshot, and can be saved again")


def check(trial: Trial) -> None:
    random = RandomRequests(trial.options.seed)
    check_importing(trial, *check_saving(trial, random))

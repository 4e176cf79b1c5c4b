"""The splits of `scripts/chaos --splits`."""

import json
import random
import subprocess
import threading
import time
from collections.abc import Callable

from local_cluster import ClusterError, LocalCluster, fetch_json, say
from placement import SLOTS

SPLITS_PER_RUN = 32
PAUSE_SECONDS_MIN = 2.0
SETTLE_SECONDS_MAX = 60


class SplitLoad:
    """Splits random shards throughout a run, whichever fault is under way."""

    def __init__(
        self, cluster: LocalCluster, kvctl: Callable[..., subprocess.CompletedProcess[str]], seed: int, seconds: float
    ) -> None:
        self.cluster = cluster
        self.kvctl = kvctl
        self.random = random.Random(f"{seed} splits")
        self.pause_seconds = max(PAUSE_SECONDS_MIN, seconds / SPLITS_PER_RUN)
        self.shard_count = 0
        # The number and the first slot of each new shard that the cluster has promised.
        self.accepted: set[tuple[int, int]] = set()
        self.is_ending = threading.Event()
        self.thread = threading.Thread(target=self.run, daemon=True)

    def start(self) -> None:
        self.shard_count = len(json.loads(self.cluster.kvctl("shard", "list", "-o", "json"))["data"])
        self.thread.start()

    def run(self) -> None:
        pause = PAUSE_SECONDS_MIN
        while not self.is_ending.wait(pause * self.random.uniform(0.5, 1.5)):
            pause = self.pause_seconds if self.split() else PAUSE_SECONDS_MIN

    def split(self) -> bool:
        """Orders a split, and returns whether it was accepted."""
        # Shard 0 has the coordinator's rows, and the newest shard may still have its parent's.
        shard = self.random.choices([0, self.shard_count - 1, self.random.randrange(self.shard_count)], [1, 1, 6])[0]
        try:
            done = self.kvctl("shard", "split", str(shard), "-o", "json")
        except subprocess.TimeoutExpired:
            return False
        if done.returncode == 0:
            halves = json.loads(done.stdout)["data"]
            self.accepted.add((int(halves["newShard"]), halves["cut"]))
            self.shard_count = max(self.shard_count, int(halves["newShard"]) + 1)
        return done.returncode == 0

    def stop(self) -> None:
        self.is_ending.set()
        if self.thread.is_alive():
            self.thread.join()

    def finish(self) -> None:
        """Checks that every node comes to know every accepted split."""
        self.stop()
        if not self.accepted:
            raise ClusterError("no split was accepted during the run")
        deadline = time.monotonic() + SETTLE_SECONDS_MAX
        for node in self.cluster.nodes:
            while problem := self.problem_at(node.http):
                if time.monotonic() > deadline:
                    raise ClusterError(f"{SETTLE_SECONDS_MAX} s after the last fault, node {node.id} {problem}")
                time.sleep(0.3)
        say(f"all {len(self.accepted)} accepted splits have finished, and each slot has one shard")

    def problem_at(self, port: int) -> str | None:
        answer = fetch_json(port, "/admin/v1/shards", 5)
        if not answer:
            return "does not list its shards"
        slots = {int(one["shard"]): range(one["firstSlot"], one["lastSlot"] + 1) for one in answer["shards"]}
        if sorted(slot for part in slots.values() for slot in part) != list(range(SLOTS)):
            return f"does not give each slot one shard: {slots}"
        missing = self.accepted - {(shard, part.start) for shard, part in slots.items()}
        return f"lacks these shards and first slots: {sorted(missing)}" if missing else None

"""The writers and consumers of `scripts/chaos --watch`."""

import contextlib
import http.client
import itertools
import json
import os
import random
import signal
import subprocess
import sys
import threading
import time

from local_cluster import ROOT, ClusterError, say
from watch_history import Event, Write, problems

PREFIX = "watched:"
WRITERS = 3
KEYS_PER_WRITER = 12
PAUSE_SECONDS = 0.02
CATCH_UP_SECONDS_MAX = 60
GRPC_PYTHON = ROOT / ".build" / "python" / "bin" / "python3"


class WatchLoad:
    def __init__(self, cluster, seed):
        self.cluster = cluster
        self.seed = seed
        self.writes = []
        self.is_ending = threading.Event()
        self.writers = [threading.Thread(target=self.write, args=[number], daemon=True) for number in range(WRITERS)]
        self.consumers = {}

    def start(self):
        # Nothing may be compacted during the run.
        position = json.loads(self.cluster.kvctl("changes", "keep", "--time", "24h", "--timeout", "30s", "-o", "json"))["data"]["newest"]
        pythons = dict.fromkeys(["redis", "http", "kvctl"], sys.executable)
        if GRPC_PYTHON.exists():
            pythons["grpc"] = GRPC_PYTHON
        else:
            say("skipping the gRPC consumer: run scripts/python-environment")
        for face, python in pythons.items():
            with open(self.file(face), "w") as events, open(self.file(face, "log"), "w") as log:
                self.consumers[face] = subprocess.Popen(
                    [python, ROOT / "scripts" / "lib" / "watch_consumer.py", face, self.cluster.directory, PREFIX, position],
                    stdin=subprocess.DEVNULL, stdout=events, stderr=log, start_new_session=True)
        for writer in self.writers:
            writer.start()

    def file(self, name, extension="jsonl"):
        return self.cluster.directory / f"watch-{name}.{extension}"

    def write(self, number):
        """Changes strings and a hash of its own until the end, and then writes each of them once more."""
        draw, values = random.Random(f"{self.seed} {number}"), map(str, itertools.count())
        keys = [f"{PREFIX}{number}:{index}" for index in range(KEYS_PER_WRITER)] + [f"{PREFIX}{number}:hash"]
        while not self.is_ending.wait(PAUSE_SECONDS):
            self.attempt(draw.choice(self.cluster.nodes[:]), draw.choice(keys), None if draw.random() < 0.15 else next(values))
        for key in keys:
            while not self.attempt(draw.choice(self.cluster.nodes[:]), key, next(values)):
                time.sleep(PAUSE_SECONDS)

    def attempt(self, node, key, value):
        """Writes a value, or deletes the key for None. Returns whether that was acknowledged as a change."""
        method, path, body = ("DELETE" if value is None else "PUT"), f"/v1/kv/{key}", value
        if value is not None and key.endswith("hash"):
            element = {"memberUtf8": f"field{int(value) % 5}", "valueUtf8": value}
            method, path, body, value = "POST", f"/v1/collections/{key}", json.dumps({"op": "add", "type": "hash", "elements": [element]}), None
        try:
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", node.http, timeout=2)) as connection:
                # With this condition, deleting an absent key is not acknowledged.
                connection.request(method, path, body, {"If-Match": "*"} if method == "DELETE" else {})
                answer = connection.getresponse()
        except (OSError, http.client.HTTPException):
            return False
        if answer.status < 300:
            self.writes.append(Write(key, None if method == "DELETE" else int(answer.headers["ETag"].strip('"')), value))
        return answer.status < 300

    def events(self, face):
        # The last line may be incomplete.
        return [Event(*json.loads(line)) for line in self.file(face).read_text().split("\n")[:-1]]

    def finish(self, writes_min):
        """Ends the writers, lets the consumers catch up, and judges what they were told."""
        deadline = time.monotonic() + CATCH_UP_SECONDS_MAX
        self.is_ending.set()
        for writer in self.writers:
            writer.join(max(0, deadline - time.monotonic()))
            if writer.is_alive():
                raise ClusterError(f"writes to watched keys still fail {CATCH_UP_SECONDS_MAX} s after all faults were repaired")
        self.file("writes").write_text("".join(json.dumps(write) + "\n" for write in self.writes))
        last = set({write.key: write.revision for write in self.writes}.items())
        for face, process in self.consumers.items():
            while not last <= {event[:2] for event in self.events(face)} and time.monotonic() < deadline:
                if process.poll() is not None:
                    raise ClusterError(f"the {face} consumer ended: {self.file(face, 'log').read_text()[-1000:]}")
                time.sleep(0.3)
        self.stop()
        told = {face: self.events(face) for face in self.consumers}
        if found := list(problems(self.writes, told)):
            raise ClusterError("\n".join([f"the change stream has {len(found)} violations; see watch-*.jsonl", *found[:10]]))
        if len(self.writes) < writes_min:
            raise ClusterError(f"only {len(self.writes)} writes to watched keys were acknowledged")
        counts = ", ".join(f"{face} {len(events)}" for face, events in told.items())
        say(f"all {len(self.writes)} acknowledged writes to watched keys were told to every consumer, in order; events: {counts}")

    def stop(self):
        for process in self.consumers.values():
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGKILL)
                process.wait()

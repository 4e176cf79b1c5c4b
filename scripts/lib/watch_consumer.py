"""One consumer of `scripts/chaos --watch`: watch_consumer.py FACE CLUSTER_DIRECTORY PREFIX POSITION

It prints each event as a line of JSON until it is killed. After any failure, and every few seconds, it resumes from its
last position at a random node. It exits with a message if the stream refuses its position.
"""

import contextlib
import http.client
import json
import random
import subprocess
import sys
import time

from local_cluster import ClusterError, LocalCluster, find_program
from redis_server import Client
from watch_history import Event

# An idle stream is silent for longer, but the writers are never idle.
SILENCE_SECONDS_MAX = 3


class Refused(Exception):
    """The stream cannot continue from the position."""


# Each face yields events, and positions as text. It may end or raise OSError at any time.

def over_redis(node, prefix, position, _):
    with contextlib.closing(Client(node.resp, timeout=SILENCE_SECONDS_MAX)) as client:
        while True:
            reply = client.call(b"KV.CHANGES", position.encode(), b"PREFIX", prefix.encode(), b"BLOCK", b"1000", b"COUNT", b"%d" % random.choice([3, 1000]))
            if isinstance(reply, str):
                if reply.startswith(("-COMPACTED", "-BADPOSITION", "-CHANGESOFF", "-ERR")):
                    raise Refused(reply)
                return
            for _, _, key, value, kind_of_value, revision, _, _, _, superseded, *_ in reply[2][1:]:
                yield Event(key.decode(), int(revision[1:]), kind_of_value == "$-1", value.decode() if isinstance(value, bytes) else None, superseded == ":1")
            position = reply[1].decode()
            yield position


def over_http(node, prefix, position, _):
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", node.http, timeout=SILENCE_SECONDS_MAX)) as connection:
        connection.request("GET", f"/v1/changes?prefix={prefix}", headers={"Last-Event-ID": position})
        answer = connection.getresponse()
        if answer.status != 200:
            raise Refused(answer.read().decode()) if answer.status < 500 else OSError(answer.status)
        fields = {}
        for line in answer:
            if line != b"\n":
                name, _, fields[name] = line.decode().rstrip("\n").partition(": ")
                continue
            kind, data, position, fields = fields.get("event"), json.loads(fields.get("data", "{}")), fields.get("id"), {}
            if kind == "change":
                yield Event(data["keyUtf8"], int(data["revision"]), data["type"] is None, data.get("valueUtf8"), data.get("superseded", False))
            elif kind == "progress":
                yield position
            elif kind and not data["retryable"]:
                raise Refused(data)


def over_grpc(node, prefix, position, _):
    import grpc
    import grpcio_stubs
    messages, stubs = grpcio_stubs.load()
    with grpc.insecure_channel(f"127.0.0.1:{node.grpc}") as channel:
        try:
            for response in stubs.KVStub(channel).Watch(messages.WatchRequest(prefixes=[prefix.encode()], position=position), timeout=5):
                for event in response.events:
                    yield Event(event.key.decode(), event.revision, event.removed, event.value.decode() if event.HasField("value") else None, event.superseded)
                if response.position:
                    yield response.position
        except grpc.RpcError as error:
            if error.code() in (grpc.StatusCode.OUT_OF_RANGE, grpc.StatusCode.INVALID_ARGUMENT, grpc.StatusCode.FAILED_PRECONDITION):
                raise Refused(error.details()) from None


def over_kvctl(_, prefix, position, cluster):
    """KVClient moves between the nodes by itself. kvctl is restarted so that it learns of new members."""
    done = subprocess.run([find_program("kvctl"), "watch", prefix, "--from", position, "--for", "6s", "--timeout", "2s", "-o", "json"],
                          env=cluster.client_environment(random.sample(cluster.nodes, len(cluster.nodes))), capture_output=True, text=True)
    if done.returncode not in (0, 1, 3):
        raise Refused(done.stdout[-300:] + done.stderr)
    for data in filter(None, (json.loads(line)["data"] for line in done.stdout.splitlines())):
        if data["event"] == "progress":
            yield data["position"]
        else:
            yield Event(data["key"]["utf8"], int(data["revision"]), "type" not in data, data.get("value", {}).get("utf8"), data["superseded"])


FACES = {"redis": over_redis, "http": over_http, "grpc": over_grpc, "kvctl": over_kvctl}


def consume(face, directory, prefix, position):
    while True:
        # The members change, and their description may be half written.
        with contextlib.suppress(OSError, ClusterError, http.client.HTTPException, json.JSONDecodeError):
            cluster, end = LocalCluster(directory), None
            for item in FACES[face](random.choice(cluster.nodes), prefix, position, cluster):
                end = end or time.monotonic() + random.uniform(1, 8)
                if isinstance(item, str):
                    position = item
                else:
                    print(json.dumps(item), flush=True)
                if time.monotonic() > end:
                    break
        time.sleep(0.1)


if __name__ == "__main__":
    try:
        consume(*sys.argv[1:])
    except Refused as refusal:
        sys.exit(f"the stream was refused: {refusal}")

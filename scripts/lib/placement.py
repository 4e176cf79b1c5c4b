"""Read where the groups of a local cluster are, and write to their leaders as a client of Redis Cluster would."""

import binascii
import collections
import concurrent.futures
import random
import socket
import time

from local_cluster import ClusterError, fetch_json

SLOTS = 16384
Group = collections.namedtuple("Group", "id leader nodes shards slots")
Layout = collections.namedtuple("Layout", "is_at_rest groups")


def layout(cluster, timeout=30):
    """The groups that own shards, as the first node that answers reports them."""
    deadline = time.monotonic() + timeout
    while time.monotonic() < deadline:
        for node in cluster.nodes:
            found = node.pid and fetch_json(node.http, "/admin/v1/placement", 5)
            listed = found and fetch_json(node.http, "/admin/v1/shards", 5)
            if listed:
                # The earlier releases of upgrade tests do not list slots.
                slots = {int(one["shard"]): range(one["firstSlot"], one["lastSlot"] + 1)
                         for one in listed["shards"] if "firstSlot" in one}
                groups = [Group(int(group["id"]), int(group.get("leader") or 0), sorted(map(int, group["nodes"])),
                                list(map(int, group["shards"])), [slots.get(int(shard), ()) for shard in group["shards"]])
                          for group in found["groups"] if group["shards"]]
                return Layout(found["atRest"], groups)
        time.sleep(0.2)
    raise ClusterError(f"no node reported the placement within {timeout} s")


def wait_for_rest(cluster, timeout=180):
    """The layout, once the placement driver has had nothing to do for two seconds."""
    deadline = time.monotonic() + timeout
    last, since = None, 0
    while time.monotonic() < deadline:
        found = layout(cluster)
        if found != last:
            last, since = found, time.monotonic()
        elif found.is_at_rest and time.monotonic() - since >= 2:
            return found
        time.sleep(0.25)
    raise ClusterError(f"placement did not come to rest within {timeout} s:\n{cluster.kvctl('placement', 'status')}")


def coordinator(cluster, timeout=30):
    """The node that leads shard 0, and therefore runs the transactions across groups."""
    deadline = time.monotonic() + timeout
    while time.monotonic() < deadline:
        for group in layout(cluster).groups:
            if 0 in group.shards and group.leader:
                return cluster.node(group.leader)
        time.sleep(0.1)
    raise ClusterError(f"shard 0 has no leader after {timeout} s")


def slot_of(key):
    """The slot of a key without a {tag}."""
    return binascii.crc_hqx(key, 0) % SLOTS


def group_of(groups, key):
    return next(group for group in groups if any(slot_of(key) in slots for slots in group.slots))


def keys_by_group(groups, count):
    """The first `count` keys of a fixed ascending sequence, by the id of their group."""
    owners = {slot: group.id for group in groups for slots in group.slots for slot in slots}
    found = {group.id: [] for group in groups}
    for number in range(count):
        key = b"key:%012d" % number
        found[owners[slot_of(key)]].append(key)
    return found


def command(*words):
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words)


def pipelines(keys, value_bytes, pipeline):
    """The bytes and the length of each pipeline that gives the keys incompressible values."""
    values = random.Random(keys[0])
    for start in range(0, len(keys), pipeline):
        batch = keys[start:start + pipeline]
        yield b"".join(b"*3\r\n$3\r\nSET\r\n$%d\r\n%s\r\n$%d\r\n%s\r\n" % (len(key), key, value_bytes, values.randbytes(value_bytes))
                       for key in batch), len(batch)


def send_pipelines(port, requests):
    """A pipeline that meets an error is sent again."""
    with socket.create_connection(("127.0.0.1", port), 60) as connection:
        for request, count in requests:
            for _ in range(60):
                connection.sendall(request)
                replies = b""
                while replies.count(b"\n") < count:
                    if not (part := connection.recv(1 << 16)):
                        raise ClusterError(f"port {port} closed the connection")
                    replies += part
                if replies == b"+OK\r\n" * count:
                    break
                time.sleep(0.5)
            else:
                raise ClusterError(f"writes to port {port} keep failing: {max(replies.splitlines())}")


def set_keys(port, keys, value_bytes, pipeline):
    send_pipelines(port, pipelines(keys, value_bytes, pipeline))


def fill(cluster, count, value_bytes, pipeline, on_start=None):
    """Writes `count` keys, with one connection to the leader of each group.

    With `on_start`, all requests are made in memory first, and it is called before the first one is sent.
    """
    groups = layout(cluster).groups
    requests = {group: pipelines(keys, value_bytes, pipeline) for group, keys in keys_by_group(groups, count).items()}
    if on_start:
        requests = {group: list(made) for group, made in requests.items()}
        on_start()
    with concurrent.futures.ThreadPoolExecutor(len(groups)) as threads:
        list(threads.map(lambda group: send_pipelines(cluster.node(group.leader or group.nodes[0]).resp, requests[group.id]), groups))

"""Check redis-py's cluster client against several groups, before and after its slot map becomes outdated.

Usage: redis_py_cluster.py PORT COMMAND…    (PORT is a cluster listener; COMMAND moves a group to another node)
"""

import subprocess
import sys

from redis.cluster import RedisCluster

KEYS = [f"py-{number:03}" for number in range(100)]


def expect(what, found, wanted):
    if found != wanted:
        raise SystemExit(f"{what}: got {found}, expected {wanted}")


def scan(client):
    # SCAN may return a key twice.
    expect("SCAN", sorted(set(client.scan_iter(match="py-*", count=30))), KEYS)


def use(client, value):
    expect("SET", [client.set(key, value) for key in KEYS], [True] * len(KEYS))
    pipeline = client.pipeline()
    for key in KEYS:
        pipeline.incr(key)
    expect("a pipeline", pipeline.execute(), [value + 1] * len(KEYS))
    expect("MGET", client.mget_nonatomic(KEYS), [str(value + 1)] * len(KEYS))
    expect("EVAL", {client.eval("return redis.call('DECR', KEYS[1])", 1, key) for key in KEYS}, {value})
    scan(client)


if __name__ == "__main__":
    cluster = RedisCluster(host="127.0.0.1", port=int(sys.argv[1]), decode_responses=True)
    use(cluster, 10)
    subprocess.run(sys.argv[2:], check=True)
    # No MOVED has corrected the client's map yet.
    scan(cluster)
    use(cluster, 20)

"""Service discovery: each instance keeps a key alive, and watches the keys of all instances. Usage: discover.py ADDRESS

If an instance dies or is cut off, its key expires. If the cluster is unreachable, the last known instances stay in use.
"""

import sys
import threading
import time

import kv

PREFIX, LEASE_SECONDS = "services/web/", 3


def register(address):
    while True:
        kv.put(PREFIX + address, "up", LEASE_SECONDS)
        time.sleep(LEASE_SECONDS / 3)


def show(keys):
    print("instances:", *sorted(key.removeprefix(PREFIX) for key in keys))
    return keys


threading.Thread(target=register, args=[sys.argv[1]], daemon=True).start()
# If the stream is compacted, the inner loop ends and the keys are listed again.
while True:
    rows, position = kv.listing(PREFIX)
    instances = show(set(rows))
    for event in kv.changes(position, prefix=PREFIX):
        if event["kind"] == "flush":
            break
        changed = instances | {event["keyUtf8"]} if event["type"] else instances - {event["keyUtf8"]}
        if changed != instances:
            instances = show(changed)

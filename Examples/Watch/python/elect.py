"""Leader election: the candidate that creates a key leads, and the key's expiry is its lease. Usage: elect.py NAME

A leader can be paused for longer than its lease without noticing. So it passes its token with each write to another
system, and that system refuses a token that is lower than one it has seen.
"""

import sys
import time

import kv

KEY, LEASE_SECONDS = "election/leader", 3
name = sys.argv[1]

while True:
    # Versions only grow, so each leader's token is higher than all earlier tokens.
    if token := kv.put(KEY, name, LEASE_SECONDS, if_version=0):
        print(f"{name} leads with token {token}")
        version = token
        while version:
            time.sleep(LEASE_SECONDS / 3)
            version = kv.put(KEY, name, LEASE_SECONDS, if_version=version)
        print(f"{name} no longer leads")
    rows, position = kv.listing(KEY)
    if KEY in rows:
        print(f"{name} follows {rows[KEY]['valueUtf8']}")
        # The loop also ends if the stream is compacted.
        for event in kv.changes(position, key=KEY):
            if event["type"] is None:
                break

"""Configuration that reloads: one key holds all settings as JSON, so that they change atomically. Usage: config.py

If the value is invalid or missing, or if the cluster is unreachable, the last good settings stay in use.
"""

import json

import kv

KEY = "config/app"


def load(value, version):
    try:
        workers = json.loads(value)["workers"]
        if workers > 0:
            return print(f"version {version} has {workers} workers")
    except (ValueError, KeyError, TypeError):
        pass
    print(f"version {version} is invalid; keeping the previous settings")


# If the stream is compacted, the inner loop ends and the key is read again.
while True:
    rows, position = kv.listing(KEY)
    listed_version = int(rows[KEY]["version"]) if KEY in rows else 0
    if listed_version:
        load(rows[KEY].get("valueUtf8"), listed_version)
    for event in kv.changes(position, key=KEY):
        # The stream may repeat changes that the listing already had. A superseded event has no value, and a later one follows.
        if "valueUtf8" in event and int(event["revision"]) > listed_version:
            load(event["valueUtf8"], event["revision"])

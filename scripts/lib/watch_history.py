"""Judge what consumers of the change stream were told, against the writes that were acknowledged.

Each key has one writer, which waits for each outcome. Revisions of a key grow with each change.
"""

import collections

# `value` is None for a collection. `revision` is None for a deletion, whose acknowledgement has none.
Write = collections.namedtuple("Write", "key revision value")
Event = collections.namedtuple("Event", "key revision is_removal value is_superseded")


def problems(writes, events_by_consumer):
    """Yields a sentence for each violation. The writes of a key are in their order, and the last one is not a deletion."""
    writes_by_key = by_key(writes)
    told = {consumer: by_key(events) for consumer, events in events_by_consumer.items()}
    for key, acknowledged in writes_by_key.items():
        # A write with an unknown outcome can take effect after the end, when only some consumers still listen.
        last = acknowledged[-1].revision
        anyone = {event.revision for events in told.values() for event in events[key] if event.revision <= last}
        for consumer, events in told.items():
            for problem in key_problems(acknowledged, events[key], anyone):
                yield f"consumer {consumer}, key {key}: {problem}"


def by_key(items):
    found = collections.defaultdict(list)
    for item in items:
        found[item.key].append(item)
    return found


def key_problems(writes, events, told_to_anyone):
    seen, newest = collections.defaultdict(list), 0
    for event in events:
        # A consumer that resumes may get events again, but a new event is newer than all before it.
        if event.revision < newest and event.revision not in seen:
            yield f"revision {event.revision} came after revision {newest}"
        seen[event.revision].append(event)
        newest = max(newest, event.revision)
    removals = collections.deque(sorted({event.revision for event in events if event.is_removal}))
    deletions = 0
    for write in writes:
        if write.revision is None:
            deletions += 1
            continue
        while removals and removals[0] < write.revision:
            removals.popleft()
            deletions -= 1
        if deletions > 0:
            yield f"the acknowledged deletion before revision {write.revision} was not told"
        deletions = 0
        if write.revision not in seen:
            yield f"the acknowledged write of revision {write.revision} was not told"
        for event in seen.get(write.revision, []):
            if event.is_removal or event.value != (None if event.is_superseded else write.value):
                yield f"revision {write.revision} wrote {write.value!r}, but was told as {event}"
    for revision in sorted(told_to_anyone - seen.keys() - {write.revision for write in writes}):
        yield f"revision {revision} was told only to other consumers"

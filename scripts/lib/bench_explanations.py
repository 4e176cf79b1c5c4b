"""The explanation that scripts/bench prints for each goal that is missed."""

PAGE = "docs/operations/performance.md"

# The goals · a heading of the page · the explanation.
EXPLANATIONS = [
    (["redis/set-64", "redis/set-256", "redis/set-pipelined", "etcd/put"], "Writes",
     "Three nodes log, sync and apply each write, and they share the processors and the disk with the load generator."),
    (["redis/get-64", "redis/get-pipelined", "etcd/get"], "Reads",
     "The leader's one event loop is the limit: socket calls without pipelining, and lookups and reference counting with it."),
    (["redis/set-single", "redis/get-single"], "One connection",
     "A lone request waits for a round trip to a follower, and a write also waits for a sync."),
    (["large/get"], "Large data sets", "The data is larger than the block cache, so each read fetches and decompresses a block."),
    (["large/set"], "Large data sets", "All three nodes compact their tables, on the processors that also serve the requests."),
    (["spread/set", "spread/get"], "Requests at a follower",
     "A follower forwards each request to the leader, so three event loops wake up for smaller batches."),
    (["large/memory"], "Memory",
     "Memtables, the block cache, and the indexes and filters of the tables take most of the memory."),
]


def explanation(goal):
    """The heading and the text for a goal."""
    return next((heading, text) for goals, heading, text in EXPLANATIONS if goal in goals)

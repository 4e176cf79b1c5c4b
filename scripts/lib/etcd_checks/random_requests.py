"""Random requests over few keys and leases, so that they often meet. Some are odd or invalid on purpose."""

from random import Random

from benchmark.figure import JSON

INT64_MAX = (1 << 63) - 1
LEASES = (1, 2, 255, 1 << 40, INT64_MAX, -7)
# etcd's sort is stable only up to twelve keys, and a lock or an election adds two.
STABLY_SORTED_KEYS = 10
COMPARED_FIELDS = ("version", "create_revision", "mod_revision", "value", "lease")


class RandomRequests(Random):
    def __init__(self, seed: int) -> None:
        super().__init__(seed)
        self.present, self.compacted = 1, 0
        # Whether the transaction that is being built has a deletion so far.
        self.has_deleted = False
        self.choose_keys()

    def choose_keys(self) -> None:
        count = self.choice((4, STABLY_SORTED_KEYS, STABLY_SORTED_KEYS, 60))
        self.keys = [bytes(self.choices(b"\0\1/aab\xff", k=self.choice((1, 1, 2, 2, 3, 200)))) for _ in range(count)]

    def chance(self, probability: float) -> bool:
        return self.random() < probability

    def some(self, probability: float, **fields: object) -> JSON:
        return {name: value for name, value in fields.items() if self.chance(probability)}

    def key(self) -> bytes:
        return b"" if self.chance(0.01) else self.choice(self.keys)

    def value(self) -> bytes:
        return self.choice((b"", b"a", b"b", b"\xff", self.randbytes(self.choice((2, 2, 130, 9_000)))))

    def lease(self) -> int:
        return self.choice(LEASES)

    def revision(self) -> int:
        if self.chance(0.7):
            return self.randint(max(self.compacted, self.present - 40), self.present)
        return self.choice((0, self.compacted, self.present, INT64_MAX - 1)) + self.randint(-1, 1)

    def span(self, range_probability: float) -> JSON:
        if not self.chance(range_probability):
            return {"key": self.key()}
        low, high = sorted((self.key(), self.key()))
        spans = (low, high), (low, high + b"\0"), (low, low + b"\xff"), (low, b"\0"), (b"\0", b"\0"), (high, low)
        return dict(zip(("key", "range_end"), self.choice(spans), strict=True))

    def read(self) -> JSON:
        # An unknown sort target would crash etcd 3.4.
        target = self.randrange(5) if len(self.keys) <= STABLY_SORTED_KEYS else 0
        filters = {f"{end}_{kind}_revision": self.revision() for end in ("min", "max") for kind in ("mod", "create")}
        return {
            **self.span(0.8),
            **self.some(0.4, limit=self.choice((1, 1, 2, 3, 7, -1, INT64_MAX)), revision=self.revision()),
            **self.some(0.4, sort_order=self.randrange(3), sort_target=target),
            **self.some(0.1, serializable=True, keys_only=True, count_only=True, **filters),
        }

    def put(self) -> JSON:
        request = {"key": self.key(), **self.some(0.06, ignore_value=True, ignore_lease=True)}
        request |= self.some(0.2 if "ignore_value" in request else 1, value=self.value())
        return request | self.some(0.2, lease=self.lease()) | self.some(0.5, prev_kv=True)

    def delete(self) -> JSON:
        return self.span(0.3) | self.some(0.5, prev_kv=True)

    def comparison(self) -> JSON:
        operands = (self.randrange(4), self.revision(), self.revision(), self.value(), self.lease())
        target = self.randrange(5)
        given = self.randrange(5) if self.chance(0.05) else target
        operand = self.some(0.8, **{COMPARED_FIELDS[given]: operands[given]})
        return {**self.span(0.2), "target": target, "result": self.randrange(4), **operand}

    def operation(self, depth: int) -> JSON:
        if self.chance(0.005):
            return {}
        if depth < 4 and self.chance(0.15):
            return {"request_txn": self.transaction(depth + 1)}
        kinds = ("request_range", self.read), ("request_put", self.put), ("request_delete_range", self.delete)
        name, make = self.choices(kinds, (3, 3, 1))[0]
        request = make()
        self.has_deleted |= make == self.delete
        # etcd 3.4 crashes if a put keeps the value or lease of a key that its transaction has deleted.
        if self.has_deleted:
            request = {field: value for field, value in request.items() if not field.startswith("ignore_")}
        return {name: request}

    def transaction(self, depth: int = 0) -> JSON:
        self.has_deleted &= depth > 0
        request = {"compare": [self.comparison() for _ in range(self.choice((0, 1, 1, 2)))]}
        for branch in ("success", "failure"):
            request[branch] = [self.operation(depth) for _ in range(self.randrange(4))]
        if self.chance(0.01):
            request["success"] += [{"request_range": {"key": self.key(), "keys_only": True}}] * self.randint(123, 129)
        return request

    def grant(self) -> JSON:
        # These leases must outlast the run, because the two stores would not expire them in the same step.
        return {"ID": self.lease(), "TTL": self.choice((1 << 20, 1 << 20, 1 << 32, 9_000_000_000, 9_000_000_001))}

    def watch(self) -> JSON:
        start = self.present + self.randint(1, 5) if self.chance(0.2) else max(0, self.revision())
        return {
            **self.span(0.7),
            **self.some(0.6, start_revision=start, prev_kv=True),
            **self.some(0.25, watch_id=self.choice((1, 2, INT64_MAX)), fragment=True),
            **self.some(0.3, filters=self.choices((0, 1), k=self.randint(1, 2))),
        }

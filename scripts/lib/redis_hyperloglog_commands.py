"""Random HyperLogLog commands for scripts/compare-redis.

With one key, Redis's PFCOUNT writes the count into the value, and the node's does not. So that form only counts copies.
"""

from redis_string_commands import SAME_SLOT, VALUES, Draws

KEYS = [b"{k}p1", b"{k}p2", b"{k}p3"]
COPY_KEY = b"{k}counted"


class HyperLogLogCommands(Draws):
    def __init__(self, random):
        super().__init__(random)
        # Sparse values become dense at about 1,700 elements.
        most = self.pick([5, 5, 200, 900])

        def element(): return self.word([b"%d" % random.randrange(20 * most)], VALUES)

        self.table = {
            "PFADD": lambda: self.key() + self.maybe(lambda: self.several(element, most), 0.95),
            # Three keys, because the last word of a command is sometimes left out.
            "PFCOUNT": lambda: self.key() + self.key() + self.key(),
            "PFMERGE": lambda: self.several(self.key, 3),
        }

    def key(self):
        return self.word(KEYS, SAME_SLOT)

    def count_of_one(self):
        return [[b"COPY", *self.key(), COPY_KEY], [b"PFCOUNT", COPY_KEY], [b"DEL", COPY_KEY]]

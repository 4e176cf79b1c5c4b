"""Random stream commands for scripts/compare-redis.

Nothing depends on the clock: ids are explicit, and idle times are 0 or very long. Trimming is exact, because the effect
of `~` depends on how a server stores its entries.
"""

from redis_string_commands import SAME_SLOT, VALUES, Draws

KEYS = [b"{k}x1", b"{k}x2"]
BAD_IDS = [b"abc", b"", b"1-", b"-1", b"1-2-3", b"18446744073709551616", b"0-0", b"18446744073709551615-18446744073709551615"]


class StreamCommands(Draws):
    """Only commands that reply in the Redis `version` as in 7.4 are drawn."""

    def __init__(self, random, version):
        super().__init__(random)
        self.milliseconds = 1
        pick, word, several, maybe, options = self.pick, self.word, self.several, self.maybe, self.options
        key, old_id = self.key, self.old_id
        is_current = version >= (7, 4)

        def group(): return word([b"g1", b"g1", b"g2"])
        def consumer(): return [pick([b"c1", b"c2", b"c3"])]
        def number(): return word([b"0", b"1", b"2", b"5", b"100"], [b"-1", b"abc"])
        def count(): return maybe(lambda: [b"COUNT"] + number())
        def field(): return [pick([b"a", b"b", b""]), pick(VALUES)]
        def bound(usual): return pick([[usual], [usual], old_id(), [b"(" + old_id()[0]]])
        def start(): return pick([[b"$"], [b"0"], [b"0"], old_id()])
        def idle(): return word([b"0"] * 5 + [b"100000000"], [b"-1", b"abc"])
        # Redis 8 lowers ENTRIESREAD to the number of entries ever added.
        def read_count(): return maybe(lambda: [b"ENTRIESREAD"] + (number() if version < (8, 0) else [b"0"]), 0.2)

        def policy(): return options([b"KEEPREF", b"DELREF", b"ACKED", b"acked"], 0.6) if version >= (8, 8) else []

        def ids():
            words = several(old_id, 4)
            return word([b"IDS"]) + word([b"%d" % len(words)], [b"0", b"1", b"100", b"abc"]) + words

        def trim():
            name, threshold = pick([(b"MAXLEN", number), (b"MINID", old_id)])
            return [name] + maybe(lambda: [b"="]) + threshold() + maybe(lambda: [b"LIMIT", b"1"], 0.03) + policy()

        def streams(position):
            keys = several(key, 2)
            return [b"STREAMS"] + keys + [position()[0] for _ in keys]

        def manage():
            forms = [[b"CREATE"] + key() + group() + start() + maybe(lambda: [b"MKSTREAM"]) + read_count()] * 5 + [
                [b"SETID"] + key() + group() + start() + read_count(), [b"DESTROY"] + key() + group(),
                [b"DELCONSUMER"] + key() + group() + consumer()]
            return pick(forms + [[b"CREATECONSUMER"] + key() + group() + consumer()] * is_current)

        self.table = {
            "XADD": lambda: key() + maybe(lambda: [b"NOMKSTREAM"], 0.1) + maybe(trim, 0.1) + self.new_id() + several(field, 3),
            "XLEN": key, "XDEL": lambda: key() + several(old_id, 3), "XTRIM": lambda: key() + trim(),
            "XRANGE": lambda: key() + bound(b"-") + bound(b"+") + count(),
            "XREVRANGE": lambda: key() + bound(b"+") + bound(b"-") + count(),
            "XREAD": lambda: count() + streams(start), "XGROUP": manage,
            "XREADGROUP": lambda: [b"GROUP"] + group() + consumer() + count() + maybe(lambda: [b"NOACK"], 0.1) + streams(
                lambda: pick([[b">"], [b">"], [b">"], start()])),
            "XACK": lambda: key() + group() + several(old_id, 3),
            "XPENDING": lambda: key() + group() + maybe(
                lambda: maybe(lambda: [b"IDLE"] + idle(), 0.2) + bound(b"-") + bound(b"+") + number() + maybe(consumer)),
            "XCLAIM": lambda: key() + group() + consumer() + idle() + several(old_id, 4) + options(
                [b"JUSTID", b"FORCE", lambda: [b"RETRYCOUNT"] + number(), lambda: [b"LASTID"] + old_id()]),
            "XAUTOCLAIM": lambda: key() + group() + consumer() + idle() + bound(b"-") + count() + maybe(lambda: [b"JUSTID"]),
        }
        if version >= (8, 8):
            self.table |= {"XDELEX": lambda: key() + policy() + ids() + maybe(policy, 0.1),
                           "XACKDEL": lambda: key() + group() + policy() + ids() + maybe(policy, 0.1)}
        if is_current:
            self.table |= {
                "XSETID": lambda: key() + self.new_id() + options(
                    [lambda: [b"ENTRIESADDED"] + number(), lambda: [b"MAXDELETEDID"] + old_id()]),
                "XINFO": lambda: pick([[b"GROUPS"] + key(), [b"CONSUMERS"] + key() + group(),
                                       [b"STREAM"] + key() + maybe(lambda: [b"FULL"] + count())]),
            }

    def key(self):
        return self.word(KEYS[:1] * 2 + KEYS, SAME_SLOT)

    def spelled(self, milliseconds, more=()):
        return self.word([b"%d%s" % (milliseconds, end) for end in (b"", b"-0", b"-0", b"-1", *more)], BAD_IDS)

    def new_id(self):
        self.milliseconds += self.pick([0, 1, 1, 1])
        return self.spelled(self.milliseconds, [b"-*"])

    def old_id(self):
        return self.spelled(self.random.randint(max(0, self.milliseconds - 12), self.milliseconds + 1))

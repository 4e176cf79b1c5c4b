"""Send bursts to a node and to redis-server, and decide whether their replies mean the same."""

import collections
import math
import time

# These two stand in a burst like commands, but take several steps.
# `EXCHANGE source destination`: each server restores the other's DUMP.
EXCHANGE = b"(dump and restore)"
# `LET_EXPIRE key field…`: the fields get a short time to live, which then passes.
LET_EXPIRE = b"(let fields expire)"
# These run their arguments as one command.
FORWARDING_SCRIPTS = [b"return redis.call(unpack(ARGV))", b"return redis.pcall(unpack(ARGV))",
                      b"redis.setresp(3) return redis.pcall(unpack(ARGV))"]

DATABASES = [b"0", b"1", b"15"]
# Only STOREDIST writes to this key. The last bits of its scores depend on Redis's C library.
DISTANCES_KEY = b"{k}distances"
# In the replies of XINFO, the values after these names depend on the clock or on how entries are stored.
UNCOMPARED_FIELDS = {b"idle", b"inactive", b"seen-time", b"active-time", b"radix-tree-keys", b"radix-tree-nodes"}
# Redis 8 adds these to XINFO, for features that the node lacks.
NEWER_FIELDS = {b"idmp-duration", b"idmp-maxsize", b"pids-tracked", b"iids-tracked", b"iids-added", b"iids-duplicates", b"nacked-count"}
# Redis 8 words the errors about their arguments differently.
FIELD_EXPIRIES = {b"HEXPIRE", b"HPEXPIRE", b"HEXPIREAT", b"HPEXPIREAT"}

RANDOM = {b"SPOP": [b"SMEMBERS"], b"SRANDMEMBER": [b"SMEMBERS"], b"HRANDFIELD": [b"HGETALL"],
          b"ZRANDMEMBER": [b"ZRANGE", b"0", b"-1", b"WITHSCORES"]}
SCANS = {b"HSCAN", b"SSCAN", b"ZSCAN"}
SORTS = {b"SORT", b"SORT_RO"}
# Judging these takes further commands, which must find the keys as they were.
ENDS_BURST = set(RANDOM) | SCANS | SORTS | {b"DBSIZE"}
# The number of values in one element of a reply whose order is unspecified.
UNORDERED = {b"KEYS": 1, b"HKEYS": 1, b"HVALS": 1, b"HGETALL": 2, b"SMEMBERS": 1, b"SINTER": 1, b"SUNION": 1, b"SDIFF": 1}
# How far replies may be apart that depend on when a command arrives.
TIMES = {prefix + name: slack for prefix in (b"", b"H")
         for name, slack in [(b"TTL", 5), (b"EXPIRETIME", 5), (b"PTTL", 5_000), (b"PEXPIRETIME", 5_000)]}
READS = {"+string": [b"GET"], "+hash": [b"HGETALL"], "+list": [b"LRANGE", b"0", b"-1"], "+set": [b"SMEMBERS"],
         "+zset": [b"ZRANGE", b"0", b"-1", b"WITHSCORES"], "+stream": [b"XRANGE", b"-", b"+"]}
COUNTS = {"+string": b"STRLEN", "+hash": b"HLEN", "+list": b"LLEN", "+set": b"SCARD", "+zset": b"ZCARD", "+stream": b"XLEN"}

Difference = collections.namedtuple("Difference", "words ours theirs")


class KnownDifference(Exception):
    """The servers' keys may differ from here on, in a way that docs/reference/redis-commands.md describes."""


def flat(reply):
    """The values in a reply, without its structure."""
    return [value for part in reply[1:] for value in flat(part)] if isinstance(reply, list) else [reply]


def shape(reply):
    """A reply without its strings and scores."""
    if isinstance(reply, list):
        return reply[:1] + [shape(part) for part in reply[1:]]
    return "$" if isinstance(reply, bytes) else "," if reply[0] == "," else reply


def grouped(values, width):
    return [tuple(values[start:start + width]) for start in range(0, len(values), width)]


def score(value):
    """The number in a bulk string or a double; None for other values."""
    try:
        return float(value if isinstance(value, bytes) else value[1:] if value[0] == "," else "")
    except ValueError:
        return None


def forwarded(words):
    """The command whose reply a forwarding script returns; any other command as it is."""
    return words[4:] if words[0] == b"EVAL" and len(words) > 4 and words[1] in FORWARDING_SCRIPTS else words


class Comparison:
    def __init__(self, node, reference):
        self.node = node
        self.reference = reference
        self.sent = 0

    def play(self, bursts):
        """Runs a round, and then compares all keys. Returns the first difference or None, and the bursts up to it."""
        for client in (self.node, self.reference):
            client.ask([[b"UNWATCH"], [b"SELECT", b"0"], [b"FLUSHALL"]])
        for count, burst in enumerate(bursts, 1):
            try:
                if difference := self.send(burst):
                    return difference, bursts[:count]
            except KnownDifference:
                return None, bursts[:count]
        uses_databases = any(words[0].upper() in (b"SELECT", b"MOVE") or b"DB" in words for burst in bursts for words in burst)
        for database in DATABASES if uses_databases else DATABASES[:1]:
            if difference := self.send([[b"SELECT", database]]) or self.send(self.reads_of_all_keys()):
                return difference, bursts
        return None, bursts

    def reads_of_all_keys(self):
        commands = [[b"KEYS", b"*"]]
        for key in sorted(self.reference.call(b"KEYS", b"*")[1:]):
            kind = self.reference.call(b"TYPE", key)
            commands += [[READS[kind][0], key, *READS[kind][1:]], [COUNTS[kind], key], [b"PEXPIRETIME", key]]
            if kind == "+hash" and self.reference.version >= (7, 4):
                fields = self.reference.call(b"HKEYS", key)[1:]
                commands.append([b"HPEXPIRETIME", key, b"FIELDS", b"%d" % len(fields), *fields])
            if kind == "+stream" and self.reference.version >= (7, 4):
                commands.append([b"XINFO", b"STREAM", key, b"FULL", b"COUNT", b"0"])
        return commands

    def send(self, burst):
        if burst[0][0] == EXCHANGE:
            return self.exchange(*burst[0][1:])
        if burst[0][0] == LET_EXPIRE:
            return self.let_expire(*burst[0][1:])
        self.sent += len(burst)
        queued = []
        for words, ours, theirs in zip(burst, self.node.ask(burst), self.reference.ask(burst)):
            replies = [(words, ours, theirs)]
            if words == [b"MULTI"]:
                queued = []
            elif ours == theirs == "+QUEUED":
                queued.append(words)
            elif words == [b"EXEC"] and isinstance(ours, list) and isinstance(theirs, list) and len(ours) == len(theirs):
                replies = zip(queued, ours[1:], theirs[1:])
            for reply in replies:
                if not self.is_same(*reply):
                    return Difference(*reply)
        return None

    def exchange(self, source, destination):
        ours, theirs = (client.call(b"DUMP", source) for client in (self.node, self.reference))
        if shape(ours) != shape(theirs):
            return Difference([b"DUMP", source], ours, theirs)
        if not isinstance(theirs, bytes):
            return None
        # An older Redis refuses a newer format.
        payloads = (theirs, ours if self.reference.version >= (7, 4) else theirs)
        for options in ([b"0"], [b"4102444800000", b"REPLACE", b"ABSTTL"]):
            commands = [[b"RESTORE", destination, options[0], payload, *options[1:]] for payload in payloads]
            replies = self.node.call(*commands[0]), self.reference.call(*commands[1])
            self.sent += 1
            if replies[0] != replies[1]:
                return Difference(commands[0], *replies)
            if replies[0] == "+OK":
                break
        return None

    def let_expire(self, key, *fields):
        fields = list(dict.fromkeys(fields))
        difference = self.send([[b"HPEXPIRE", key, b"20", b"FIELDS", b"%d" % len(fields), *fields]])
        time.sleep(0.04)
        # Redis counts expired fields until something touches them.
        self.reference.call(b"HMGET", key, *fields)
        return difference

    def is_same(self, words, ours, theirs):
        is_in_script, words = words[0] == b"EVAL", forwarded(words)
        name = words[0].upper()
        if name in SCANS and isinstance(ours, list) and isinstance(theirs, list):
            return self.is_same_scan(words, ours, theirs)
        if name == b"PFADD" and ours == theirs and ours.startswith("-INVALIDOBJ"):
            # Redis keeps the elements that it added before it found the damage.
            raise KnownDifference
        if name == b"XREADGROUP" and ours == theirs and is_error(ours) and words[-2] == b">":
            # The consumer now exists in those of the streams that have the group.
            raise KnownDifference
        if ours == theirs:
            return True
        if is_in_script and is_error(theirs) and "non local key" in theirs:
            # The node runs some of a script's commands across slots, and refuses the others in other words.
            raise KnownDifference
        if name == b"EXEC" and is_error(theirs) and theirs.startswith("-CROSSSLOT") and isinstance(ours, list) and any(map(is_error, ours)):
            # The node ignores the slot of a command with invalid arguments.
            raise KnownDifference
        if is_error(ours) and is_error(theirs) and theirs.startswith("-CROSSSLOT"):
            # Redis checks the slots before the other arguments.
            return True
        if name in SORTS and is_error(theirs) and "denied in Cluster mode" in theirs:
            # Redis before 7.4 refuses even the patterns that stay in the key's slot.
            raise KnownDifference
        if self.reference.is_valkey and is_in_script and is_error(ours) and is_error(theirs):
            # Valkey words its own errors about scripts differently, and omits the script's digest.
            return name == b"EVAL" or "Wrong number of args" in theirs or ours.split(" script: ")[0] == theirs.split(" script: ")[0]
        if is_in_script and is_error(ours) and is_error(theirs) and "Wrong number of args" in theirs:
            return "wrong number of arguments" in ours and "|" in ours
        if self.reference.version >= (8, 0):
            if name in FIELD_EXPIRIES and is_error(ours) and is_error(theirs):
                return True
            if name == b"XREAD" and is_error(ours) and is_error(theirs):
                return ours == theirs.replace("an ID, '+', or", "an ID or")
            if name.startswith(b"GEO") and isinstance(theirs, list):
                # Redis 8 writes coordinates in the shortest form.
                return self.is_same_leaves(ours, theirs, is_same_distance)
            if name == b"XINFO":
                theirs = without_newer_fields(theirs)
        if name == b"LCS" and is_error(ours) and is_error(theirs):
            # Both refuse long strings, in different words.
            return "256 MiB" in ours and "Insufficient memory" in theirs
        if name in SORTS and is_error(theirs) and "converted into double" in theirs and self.has_stale_range_error():
            raise KnownDifference
        if name in RANDOM:
            return shape(ours) == shape(theirs) and self.is_possible_draw(words, flat(ours), flat(theirs))
        if name == b"MEMORY" and len(words) > 2 and ours in ("_", "$-1") and theirs[0] == ":":
            # Redis measures an expired key until it removes it.
            return self.reference.call(b"EXISTS", words[2]) == ":0"
        if name in (b"OBJECT", b"MEMORY") and words[1:2] in ([b"ENCODING"], [b"USAGE"]):
            return all(isinstance(reply, bytes) or reply[0] == ":" for reply in (ours, theirs))
        if name == b"DBSIZE":
            # Redis counts expired keys until it removes them.
            return ours == f":{len(self.reference.call(b'KEYS', b'*')) - 1}"
        if name in TIMES:
            return self.is_same_leaves(ours, theirs, lambda one, other: is_near(one, other, TIMES[name]))
        if name.startswith(b"GEO") and is_error(ours) and is_error(theirs):
            # Redis repeats the command's name as it was typed.
            return ours.lower() == theirs.lower()
        if name == b"XINFO" and is_in_script:
            # The order of a map is that of Lua's table.
            return in_any_order(without_times(name, ours)) == in_any_order(without_times(name, theirs))
        if name in (b"XINFO", b"XPENDING"):
            return without_times(name, ours) == without_times(name, theirs)
        if name == b"ZRANGE" and words[1].endswith(DISTANCES_KEY[3:]):
            return self.is_same_leaves(ours, theirs, is_same_distance)
        if name in (b"XREAD", b"XREADGROUP") and self.reference.version < (7, 4) and is_error(ours) and is_error(theirs):
            # Later versions have reworded this error.
            return ours.startswith("-ERR Unbalanced") and theirs.startswith("-ERR Unbalanced")
        if name.startswith(b"Z") or (name.startswith(b"GEO") and is_in_script):
            return self.is_same_leaves(ours, theirs, lambda one, other: self.is_same_score(one, other, is_in_script))
        if name in SORTS and is_in_script and b"GET" in words and self.has_open_order(words):
            # A null ends a script's array, so the order decides which values are left.
            return isinstance(ours, list) and isinstance(theirs, list)
        if not (isinstance(ours, list) and isinstance(theirs, list) and ours[0] == theirs[0] and len(ours) == len(theirs)):
            return False
        if name == b"LCS" and is_in_script:
            # The order of a map is that of Lua's table.
            return len(ours) == 5 and ours[1:] == theirs[3:] + theirs[1:3]
        if name == b"SCAN":
            return ours[1] == theirs[1] and is_permutation(ours[2][1:], theirs[2][1:])
        if name in SORTS and self.has_open_order(words):
            return b"LIMIT" in words or is_permutation(ours[1:], theirs[1:])
        if name in SORTS and b"ALPHA" in words and any(isinstance(word, bytes) and b"\0" in word for word in theirs):
            # Redis compares only up to a zero byte.
            return is_permutation(ours[1:], theirs[1:])
        return name in UNORDERED and is_permutation(grouped(ours[1:], UNORDERED[name]), grouped(theirs[1:], UNORDERED[name]))

    def is_same_leaves(self, ours, theirs, is_same):
        if isinstance(ours, list) and isinstance(theirs, list):
            return len(ours) == len(theirs) and all(self.is_same_leaves(*pair, is_same) for pair in zip(ours, theirs))
        return ours == theirs or (type(ours) is type(theirs) and is_same(ours, theirs))

    def is_same_score(self, ours, theirs, is_in_script):
        """Redis 7.0 writes 17 digits, as the node does for a script's doubles.

        Later versions occasionally miss the shortest form, and keep -0 only in large sorted sets.
        """
        if score(ours) is None or score(ours) != score(theirs):
            return False
        return is_in_script or self.reference.version < (7, 2) or score(ours) == 0 or len(theirs) > 16

    def has_stale_range_error(self):
        """Whether Redis refuses to sort even the number 1.5, because an earlier command met a number out of range."""
        return is_error(self.reference.ask([[b"RPUSH", b"probe", b"1.5"], [b"SORT", b"probe"], [b"DEL", b"probe"]])[1])

    def has_open_order(self, words):
        """Whether Redis leaves the order of a SORT open: a set that is not sorted, or weights that are equal as text."""
        pattern = words[words.index(b"BY") + 1] if b"BY" in words[:-1] else None
        if pattern is None:
            return False
        return b"ALPHA" in words if b"*" in pattern else self.reference.call(b"TYPE", words[1]) == "+set"

    def is_possible_draw(self, words, ours, theirs):
        """Whether the node drew elements of the collection. After SPOP, the reference is left with the node's members."""
        name, key = words[0].upper(), words[1]
        if name == b"SPOP":
            if is_permutation(ours, theirs):
                return True
            # The key exists throughout, so it keeps its expiry.
            return self.reference.ask([[b"SADD", key, *theirs], [b"SREM", key, *ours]])[1] == f":{len(ours)}"
        content = flat(self.reference.call(RANDOM[name][0], key, *RANDOM[name][1:]))
        width = 2 if len(words) > 3 else 1
        known = {element[:width] for element in elements(name, content, 1 if name == b"SRANDMEMBER" else 2)}
        drawn = elements(name, ours, width)
        may_repeat = len(words) > 2 and words[2].startswith(b"-")
        return known.issuperset(drawn) and (may_repeat or len(set(drawn)) == len(drawn))

    def is_same_scan(self, words, ours, theirs):
        """Follows both cursors to the end. Only Redis may return an element twice."""
        name = words[0].upper()
        width = 1 if name == b"SSCAN" or b"NOVALUES" in words or b"NOSCORES" in words else 2
        found = []
        for client, reply in ((self.node, ours), (self.reference, theirs)):
            values = reply[2][1:]
            while reply[1] != b"0":
                reply = client.call(name, words[1], reply[1], *words[3:])
                if not isinstance(reply, list):
                    return False
                values += reply[2][1:]
            found.append(elements(name, values, width))
        return len(found[0]) == len(set(found[0])) and set(found[0]) == set(found[1])


def elements(name, values, width):
    """The values of a reply as tuples, with scores as numbers."""
    groups = grouped(values, width)
    return [(member, score(text)) for member, text in groups] if name.startswith(b"Z") and width == 2 else groups


def without_times(name, reply, field=None):
    """A reply of XINFO or XPENDING without the values that may differ; `field` is the name that precedes it."""
    if not isinstance(reply, list):
        return None if field in UNCOMPARED_FIELDS else reply
    if field == b"pending" or (name == b"XPENDING" and all(isinstance(entry, list) for entry in reply[1:])):
        # A pending entry ends with a time and the number of its deliveries.
        return [entry[:-2] + entry[-1:] for entry in reply[1:]]
    return [without_times(name, part, before if isinstance(before, bytes) else None) for before, part in zip([None] + reply, reply)]


def without_newer_fields(reply):
    if not isinstance(reply, list):
        return reply
    names = {place for place, part in enumerate(reply) if isinstance(part, bytes) and part in NEWER_FIELDS}
    return [without_newer_fields(part) for place, part in enumerate(reply) if place not in names and place - 1 not in names]


def in_any_order(reply):
    return sorted(repr(in_any_order(part)) for part in reply) if isinstance(reply, list) else reply


def is_same_distance(ours, theirs):
    return None not in (score(ours), score(theirs)) and math.isclose(score(ours), score(theirs), rel_tol=1e-12)


def is_error(reply):
    return isinstance(reply, str) and reply[0] == "-"


def is_permutation(one, other):
    return collections.Counter(one) == collections.Counter(other)


def is_near(one, other, slack):
    """Negative times are codes, which must be equal."""
    times = [int(reply[1:]) for reply in (one, other) if isinstance(reply, str) and reply[0] == ":"]
    return len(times) == 2 and min(times) >= 0 and abs(times[0] - times[1]) <= slack

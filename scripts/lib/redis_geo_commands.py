"""Random geo commands for scripts/compare-redis."""

from redis_comparison import DISTANCES_KEY
from redis_string_commands import SAME_SLOT, Draws

KEYS = [b"{k}g1", b"{k}g2"]
LATITUDE_MAX = 85.05112878
CENTERS = [(13.4, 52.5), (0, 0), (-70.6, -33.4), (179.99, 10), (-180, -70), (20, 84.9), (-100, -82)]
METERS = {b"m": 1, b"km": 1_000, b"KM": 1_000, b"ft": 0.3048, b"mi": 1_609.34}
BAD_DEGREES = [b"181", b"-200.5", b"abc", b"", b"nan", b"inf", b"1e30"]


class GeoCommands(Draws):
    """Draws places around one center. Their distances differ, because Redis leaves the order of equal ones open."""

    def __init__(self, random):
        super().__init__(random)
        self.center = self.pick(CENTERS)
        self.spread_degrees = self.pick([0.001, 0.1, 3, 40, 170])
        word, several, maybe, options = self.word, self.several, self.maybe, self.options
        key, member, point, unit = self.key, self.member, self.point, self.unit

        def origin(): return self.pick([[b"FROMMEMBER"] + member(), [b"FROMLONLAT"] + point()])
        def extent(): return self.pick([[b"BYRADIUS"] + self.lengths(1), [b"BYBOX"] + self.lengths(2)])
        def area(): return maybe(origin, 0.97) + maybe(extent, 0.97) + maybe(self.pick([origin, extent]), 0.05)
        def count(): return [b"COUNT"] + word([b"1", b"2", b"5", b"100"], [b"0", b"-1", b"abc"]) + maybe(lambda: [b"ANY"], 0.3)
        def order(): return options([b"ASC", b"DESC", count, count, lambda: word([b"asc"], [b"ANY", b"FOO"])], 0.7)
        def details(chance=0.7): return options([b"WITHDIST", b"WITHHASH", b"WITHCOORD"], chance)
        def store(): return self.pick([[b"STORE"] + key(), [b"STOREDIST", DISTANCES_KEY]]) + details(0.05)
        def radius(center, chance): return key() + center() + self.lengths(1) + order() + (maybe(store, chance) or details())

        def search_and_store():
            destination, option = self.pick([(key(), []), ([DISTANCES_KEY], [b"STOREDIST"])])
            return destination + key() + area() + option + order() + details(0.05)

        self.table = {
            "GEOADD": lambda: key() + options([b"NX", b"XX", b"CH"], 0.3) + several(lambda: point() + member(), 12),
            "GEODIST": lambda: key() + member() + member() + maybe(unit),
            "GEOHASH": lambda: key() + several(member, 3), "GEOPOS": lambda: key() + several(member, 3),
            "GEOSEARCH": lambda: key() + area() + order() + details(), "GEOSEARCHSTORE": search_and_store,
            "GEORADIUS": lambda: radius(point, 0.4), "GEORADIUS_RO": lambda: radius(point, 0.03),
            "GEORADIUSBYMEMBER": lambda: radius(member, 0.4), "GEORADIUSBYMEMBER_RO": lambda: radius(member, 0.03),
        }

    def key(self):
        return self.word(KEYS[:1] + KEYS, SAME_SLOT)

    def member(self):
        return self.word([b"p%d" % self.random.randrange(25)], [b"store", b""])

    def unit(self):
        return self.word(list(METERS))

    def point(self):
        longitude, latitude = (middle + self.random.uniform(-1, 1) * self.spread_degrees for middle in self.center)
        if abs(latitude) > LATITUDE_MAX:
            latitude = self.random.uniform(-LATITUDE_MAX, LATITUDE_MAX)
        words = [b"%.10f" % ((longitude + 180) % 360 - 180), b"%.10f" % latitude]
        if self.random.random() < 0.02:
            index = self.pick([0, 1])
            words[index] = self.pick([[b"180", b"-180"], [b"85.05112878", b"-85.05112878"]][index] + [self.pick(BAD_DEGREES)])
        return words

    def lengths(self, count):
        """Lengths that are comparable to the distances between the places, and their unit."""
        unit = self.unit()
        scale = self.spread_degrees * 111_000 * count / METERS.get(unit[0], 1)
        return [self.word([b"%.4f" % (self.random.random() * 2 * scale)], [b"0", b"-1", b"abc", b"inf"])[0] for _ in range(count)] + unit

enum EvictionInvariant: String {
    case protectedKeysStay = "no key of a protected database is evicted"
    case lastingKeysStay = "a volatile policy evicts no key without an expiry"
    case roomyScopeStays = "nothing is evicted below the limit"
    case onlyEvictedKeysVanish = "a key vanishes only if its last version is evicted"
    case survivorsAreCurrent = "a surviving key has its last value"
    case restsWithinLimit = "a cache comes to rest within its limit"
    case restsNearLimit = "a cache comes to rest near its limit"
    case sizesAreExact = "the reported size of a small cache is exact"
    case somethingIsEvicted = "a full cache evicts keys"

    func violation(_ details: String) -> SimulationViolation { SimulationViolation(rawValue, details) }
}

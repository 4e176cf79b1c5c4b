/// Coverage counters for the `eviction` workload; every event must occur in a large batch of seeds.
enum EvictionCount: String, CaseIterable, Sendable {
    case logged = "evictions logged"
    case duringFaults = "evictions logged during the faults"
    case volatile = "evictions under a volatile policy"
    case rulesChanged = "changes of the eviction rules"
    case protected = "caches that became protected"
    case survivor = "cached keys read back"
    case stringMissed = "strings found evicted"
    case listMissed = "lists found evicted"
    case renamed = "cached keys renamed"
    case persisted = "cached keys made persistent"
    case flushed = "caches flushed"
}

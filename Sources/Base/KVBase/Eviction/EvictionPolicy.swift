/// A value of `maxmemory-policy`, which decides the keys that are removed when a limit is exceeded.
///
/// The raw values are stored in group 0 (docs/formats/controller.md).
package enum EvictionPolicy: UInt8, Sendable, CaseIterable {
    case noEviction = 0
    case allKeysLRU, allKeysLFU, allKeysRandom, allKeysLRM
    case volatileLRU, volatileLFU, volatileRandom, volatileLRM, volatileTTL

    package enum Order: Sendable {
        case leastRecentlyUsed
        case leastFrequentlyUsed
        case random
        case leastRecentlyModified
        case soonestExpiry
    }

    /// Reads Redis's name of a policy, in any letter case.
    package init?(name: String) {
        guard let policy = Self.allCases.first(where: { $0.name == name.lowercased() }) else { return nil }
        self = policy
    }

    package var name: String {
        switch self {
        case .noEviction: "noeviction"
        case .allKeysLRU: "allkeys-lru"
        case .allKeysLFU: "allkeys-lfu"
        case .allKeysRandom: "allkeys-random"
        case .allKeysLRM: "allkeys-lrm"
        case .volatileLRU: "volatile-lru"
        case .volatileLFU: "volatile-lfu"
        case .volatileRandom: "volatile-random"
        case .volatileLRM: "volatile-lrm"
        case .volatileTTL: "volatile-ttl"
        }
    }

    /// The order in which the policy evicts keys; nil if it evicts nothing.
    package var order: Order? {
        switch self {
        case .noEviction: nil
        case .allKeysLRU, .volatileLRU: .leastRecentlyUsed
        case .allKeysLFU, .volatileLFU: .leastFrequentlyUsed
        case .allKeysRandom, .volatileRandom: .random
        case .allKeysLRM, .volatileLRM: .leastRecentlyModified
        case .volatileTTL: .soonestExpiry
        }
    }

    package var evicts: Bool { self != .noEviction }

    /// Whether the policy evicts only keys that have an expiry.
    package var isVolatile: Bool { rawValue >= Self.volatileLRU.rawValue }

    /// Whether the policy needs to know about reads.
    package var watchesReads: Bool { order == .leastRecentlyUsed || order == .leastFrequentlyUsed }
}

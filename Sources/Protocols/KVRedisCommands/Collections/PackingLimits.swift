import KVBase
import KVRequests
import Synchronization

/// Redis's settings for compact encodings, such as `hash-max-listpack-entries`.
///
/// Here they decide up to what size a collection is stored in a single row. Each request carries the limit, so replicas
/// agree even if their nodes' settings differ.
final class PackingLimits: Sendable {
    /// The names of the settings that limit the number of elements, in the order of the `ValueType` cases.
    private static let effective = [
        "hash-max-listpack-entries", "list-max-listpack-size", "set-max-listpack-entries", "zset-max-listpack-entries",
        "stream-node-max-entries",
    ]

    private static let defaults: [String: Int64] = [
        "hash-max-listpack-entries": 128, "hash-max-listpack-value": 64, "list-max-listpack-size": -2,
        "list-compress-depth": 0, "set-max-intset-entries": 512, "set-max-listpack-entries": 128,
        "set-max-listpack-value": 64, "zset-max-listpack-entries": 128, "zset-max-listpack-value": 64,
        "stream-node-max-entries": 100, "stream-node-max-bytes": 4_096,
    ]

    private let settings = Mutex(defaults)
    /// The current values of the settings listed in `Self.effective`, with one byte for each collection type.
    private let limits = Atomic<UInt64>(packed(defaults))

    /// Returns the current name of a setting, replacing the `ziplist` that older clients send with `listpack`.
    private static func current(_ name: String) -> String {
        name.split(separator: "-").map { $0 == "ziplist" ? "listpack" : $0 }.joined(separator: "-")
    }

    static func isSetting(_ name: String) -> Bool { defaults[current(name)] != nil }

    /// The names and values that CONFIG GET reports, including the older `ziplist` aliases.
    var values: [(String, String)] {
        settings.withLock { $0 }.ordered { $0.key < $1.key }.flatMap { name, value in
            let former = name.split(separator: "-").map { $0 == "listpack" ? "ziplist" : $0 }.joined(separator: "-")
            return (former == name || name.hasPrefix("set") ? [name] : [name, former]).map { ($0, String(value)) }
        }
    }

    func set(_ name: String, to value: Int64) {
        settings.withLock { settings in
            settings[Self.current(name)] = value
            limits.store(Self.packed(settings), ordering: .relaxed)
        }
    }

    private static func packed(_ settings: [String: Int64]) -> UInt64 {
        effective.reversed().reduce(0) { packed, name in
            // In Redis, a negative list size selects a limit in bytes. Here it selects the maximum element count.
            packed << 8 | min(UInt64(bitPattern: settings[name] ?? -1), UInt64(CollectionLimits.packedElementsMax))
        }
    }

    func elementsMax(for command: CollectionCommand) -> Int {
        guard let type = command.collectionType else { return CollectionLimits.packedElementsMax }
        return Int(UInt8(truncatingIfNeeded: limits.load(ordering: .relaxed) >> (8 * (type.rawValue - 1))))
    }
}

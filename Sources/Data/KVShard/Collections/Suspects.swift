import KVBase

/// The keys whose heads the collector must check; it may include others.
struct Suspects: Sendable {
    static let all = Suspects(isAll: true)
    /// More keys than this count as all keys, which bounds the memory.
    private static let countMax = 4_096

    private var isAll = false
    private var hashes: Set<UInt64> = []
    private var slots: Set<Slot> = []

    static var empty: Suspects { Suspects(isAll: false) }

    private init(isAll: Bool) { self.isAll = isAll }

    var isEmpty: Bool { !isAll && hashes.isEmpty }

    func contains(_ slot: Slot) -> Bool { isAll || slots.contains(slot) }

    func contains(_ key: UnsafeRawBufferPointer) -> Bool { isAll || hashes.contains(Self.hash(of: key)) }

    /// The next slot that has a suspect; call it only for a slot that has none.
    func slot(after slot: Slot) -> Slot? { slots.lazy.filter { $0 > slot }.min() }

    mutating func insert(_ key: UnsafeRawBufferPointer, in slot: Slot) {
        guard !isAll else { return }
        hashes.insert(Self.hash(of: key))
        slots.insert(slot)
        if hashes.count > Self.countMax { self = .all }
    }

    private static func hash(of key: UnsafeRawBufferPointer) -> UInt64 {
        var hash = ContentHash()
        hash.add(key)
        return hash.value
    }
}

import KVBase
import KVRequests
import KVSimulation

/// The only client of one database; it knows what each key must hold, unless the key has been evicted.
///
/// It never reuses a name. If a write's outcome is unknown, the write may still take effect at any time, so the client
/// stops using and judging its keys.
final class CacheClient {
    private struct Key {
        let name: String
        /// The string, or the elements of the list.
        var words: [String]
        let isList: Bool
        var hasExpiry = false
        /// A lower bound, because not every reply has the version.
        var versionMin: UInt64 = 0
    }

    /// The keys that `fill` writes have values of this size.
    static let fillerBytes = 300
    /// Longer than any run, even after the clocks have jumped.
    private static let longLife = Expiry.after(milliseconds: 86_400_000)
    private static let elementsMax = 16
    /// Short in every scenario, so that the caches overflow before the faults end.
    private static let pauseNanosecondsMax = 20_000_000

    let database: Database
    /// For each key without an expiry, the version since which it has had none.
    private(set) var lastingSince: [[UInt8]: UInt64] = [:]
    private unowned let workload: EvictionWorkload
    private var keys: [Key] = []
    /// Whether a FLUSHDB with an unknown outcome may remove any key at any time.
    private var mayBeFlushed = false

    private var caller: Caller { workload.caller }
    private var random: SeededRandomness { caller.random }

    init(_ database: Database, in workload: EvictionWorkload) { (self.database, self.workload) = (database, workload) }

    /// Sends random requests, one at a time, until the clients are stopped.
    func work() {
        caller.pause(nanosecondsMax: Self.pauseNanosecondsMax) { [self] in
            let choice = random.below(200)
            if choice == 0 { return flush() }
            guard choice >= 90, !keys.isEmpty else { return choice % 6 == 0 ? createList() : createString() }
            // Prefer recent keys, most of which still exist.
            let key = keys.remove(at: keys.count - 1 - random.below(min(keys.count, random.chance(0.7) ? 12 : 60)))
            switch choice {
            case ..<140: read(key, then: work)
            case ..<170: key.isList ? resize(key) : overwrite(key)
            case ..<182: rename(key)
            case ..<192 where key.hasExpiry: persist(key)
            default: write(request(.delete(key.name)), to: nil) { _ in }
            }
        }
    }

    /// Writes `count` new keys with an expiry; call it when the faults have ended.
    func fill(_ count: Int, then next: @escaping () -> Void) {
        guard count > 0 else { return next() }
        var key = Key(name: newName(), words: [newValue(bytes: Self.fillerBytes)], isList: false, hasExpiry: true)
        caller.send(put(key, Self.longLife)) { [self] outcome in
            guard let reply = outcome.reply else { return fill(count, then: next) }
            key.versionMin = reply.version
            keys.append(key)
            fill(count - 1, then: next)
        }
    }

    /// Reads the keys from `index` down, and judges each.
    func readAll(from index: Int? = nil, then next: @escaping () -> Void) {
        let index = index ?? keys.count - 1
        guard index >= 0 else { return next() }
        read(keys.remove(at: index)) { [self] in readAll(from: index - 1, then: next) }
    }

    // MARK: Requests

    private func createString() {
        var key = Key(name: newName(), words: [newValue(bytes: 100 + random.below(400))], isList: false)
        if random.chance(0.1) {
            return write(put(key, .after(milliseconds: UInt64(1 + random.below(500)))), to: nil) { _ in }
        }
        key.hasExpiry = random.chance(0.85)
        if !key.hasExpiry { lastingSince[stored(key.name)] = 0 }
        write(put(key, key.hasExpiry ? Self.longLife : .none), to: nil) { [self] reply in
            key.versionMin = reply.version
            keys.append(key)
        }
    }

    /// Lists of more than two elements are stored in pages.
    private func createList() {
        let key = Key(name: newName(), words: newElements(), isList: true, hasExpiry: random.chance(0.85))
        var batch = request(.collection(.rpush, [key.name] + key.words))
        if key.hasExpiry {
            stored(key.name).withUnsafeBytes { batch.expire($0, Self.longLife, tag: 0) }
            batch.joinAcrossSlots(from: 0, tag: 0)
        } else {
            lastingSince[stored(key.name)] = 0
        }
        write(batch, to: nil) { [self] _ in keys.append(key) }
    }

    private func overwrite(_ old: Key) {
        var key = old
        key.words = [newValue(bytes: 100 + random.below(400))]
        write(put(key, key.hasExpiry ? Self.longLife : .none), to: old) { [self] reply in
            key.versionMin = reply.version
            keys.append(key)
        }
    }

    private func resize(_ old: Key) {
        var key = old
        let (added, removed) = (newElements(), old.words.count / 2)
        let grows = removed == 0 || (old.words.count + added.count <= Self.elementsMax && random.chance(0.7))
        key.words = grows ? old.words + added : Array(old.words.dropFirst(removed))
        key.versionMin += 1
        let command: KeyCommand =
            grows ? .collection(.rpushx, [key.name] + added) : .collection(.lpop, [key.name, "\(removed)"])
        write(request(command), to: old) { [self] reply in
            let isFound = grows ? (try? CollectionResult(reply))?.integer != 0 : reply.words?.isEmpty == false
            if isFound { keys.append(key) } else { miss(old) }
        }
    }

    /// Half of the new names are in the same slot, where a list keeps its pages.
    private func rename(_ old: Key) {
        let name = random.chance(0.5) ? old.name + "r" : newName()
        let command = KeyCommand.rename(old.name, to: name)
        var batch = request(command)
        if command.spansSlots { batch.makeLastSpanSlots() }
        if !old.hasExpiry { lastingSince[stored(name)] = 0 }
        write(batch, to: old) { [self] reply in
            guard reply.outcome != .absent else { return miss(old) }
            workload.count(.renamed)
            keys.append(Key(name: name, words: old.words, isList: old.isList, hasExpiry: old.hasExpiry))
        }
    }

    private func persist(_ old: Key) {
        var (key, batch) = (old, RequestBatch())
        stored(key.name).withUnsafeBytes { batch.expire($0, .none, tag: 0) }
        write(batch, to: old) { [self] reply in
            guard reply.outcome != .absent else { return miss(old) }
            workload.count(.persisted)
            (key.hasExpiry, key.versionMin) = (false, reply.version)
            lastingSince[stored(key.name)] = reply.version
            keys.append(key)
        }
    }

    private func flush() {
        keys = []
        caller.clear(database) { [self] outcome in
            if outcome.reply == nil { mayBeFlushed = true } else { workload.count(.flushed) }
            work()
        }
    }

    /// Sends a write, and then goes on working; `old` is still valid if the write is refused.
    private func write(_ batch: RequestBatch, to old: Key?, then judge: @escaping (OwnedReply) -> Void) {
        caller.send(batch) { [self] outcome in
            if let reply = outcome.reply { judge(reply) }
            if case .refused = outcome, let old { keys.append(old) }
            work()
        }
    }

    // MARK: Judging

    private func read(_ key: Key, then next: @escaping () -> Void) {
        caller.send(request(key.isList ? .collection(.lrange, [key.name, "0", "-1"]) : .get(key.name))) {
            [self] outcome in
            defer { next() }
            guard let reply = outcome.reply else { return keys.append(key) }
            guard reply.words != [] else { return miss(key) }
            keys.append(key)
            guard reply.words != key.words else { return workload.count(.survivor) }
            report(.survivorsAreCurrent, key, "holds \(reply.words ?? []) instead of \(key.words)")
        }
    }

    private func miss(_ key: Key) {
        if workload.ledger.mayHaveEvicted(stored(key.name), versionMin: key.versionMin) {
            workload.count(key.isList ? .listMissed : .stringMissed)
        } else if !mayBeFlushed {
            report(.onlyEvictedKeysVanish, key, "is gone, but no entry evicts version \(key.versionMin) or a later one")
        }
    }

    private func report(_ invariant: EvictionInvariant, _ key: Key, _ details: String) {
        caller.report(invariant.rawValue, "\(key.name) in database \(database.number) \(details)")
    }

    // MARK: Names and values

    private func stored(_ name: String) -> [UInt8] { database.stored(name.utf8) }

    private func newName() -> String { "{cached-\(caller.newElement())}" }

    private func newValue(bytes: Int) -> String {
        let start = caller.newElement().element
        return start + String(repeating: "x", count: bytes - start.count)
    }

    private func newElements() -> [String] { (0...random.below(6)).map { _ in newValue(bytes: 90) } }

    private func request(_ command: KeyCommand) -> RequestBatch {
        var batch = RequestBatch()
        command.append(to: &batch, in: database)
        return batch
    }

    private func put(_ key: Key, _ expiry: Expiry) -> RequestBatch {
        var batch = RequestBatch()
        batch.put(key.name, in: database, key.words[0], expiry: expiry)
        return batch
    }
}

extension RequestBatch {
    /// Adds a write whose tag is its position in the batch.
    mutating func put(_ name: String, in database: Database, _ value: String, expiry: Expiry = .none) {
        let tag = UInt64(items.count)
        database.stored(name.utf8).withUnsafeBytes { key in value.withBytes { put(key, $0, tag: tag, expiry: expiry) } }
    }
}

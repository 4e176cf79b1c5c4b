import KVBase
import KVRequests
import KVStorage
import Testing

@testable import KVShard

extension ApplyBench {
    func order(_ action: HistoryOrder.Action, generation: UInt64 = 1, shard: UInt32 = 0) throws {
        var entry = EntryBuilder()
        entry.append(HistoryOrder(action, generation: generation), shard: ShardID(shard), epoch: epoch)
        try apply(entry.take())
    }

    func pinned(_ shard: UInt32 = 0) throws -> PinnedShard<Store> { try #require(applier[ShardID(shard)]).pin() }

    func read(
        after position: UInt64,
        _ filter: ChangeFilter = .all,
        budget: HistoryBudget = HistoryBudget(events: .max),
        shard: UInt32 = 0,
        bugs: PlantedBugs = []
    ) throws -> HistoryRead {
        var budget = budget
        return try PinnedHistory(pinned(shard), plantedBugs: bugs)
            .changes(after: position, matching: filter, wantsValues: true, slots: 0...99, budget: &budget)
    }

    /// The events after `position`; fails the test if they have been trimmed.
    func events(after position: UInt64 = 0, _ filter: ChangeFilter = .all) throws -> [ChangeEvent] {
        let read = try read(after: position, filter)
        if case .events(let events, _, false) = read { return events }
        Issue.record("\(read)")
        return []
    }

    /// Applies the trim that a leader would log now, if one is due.
    func trim(milliseconds: UInt64 = 1 << 40, bytes: UInt64 = 1 << 40) throws {
        let retention = ChangeRetention(milliseconds: milliseconds, bytes: bytes)
        let policy = HistoryPolicy(generation: 1, retention: retention, initialShardCount: 1)
        guard policy.isTrimDue(PinnedHistory(try pinned()).history, at: time),
            let trim = try policy.trim(pinned(), at: time)
        else { return }
        try order(trim.action)
    }
}

extension MemoryRowStore {
    /// The size of each row of the history.
    var historySizes: [Int] { rows.filter { $0.key[0] == 4 }.map { $0.key.count + $0.value.count } }
}

extension ChangeEvent {
    /// The event's kind, key and value as text.
    ///
    /// If there is no value, the type is shown instead.
    var summary: String {
        let state = isSuperseded ? "superseded" : value.map { String(decoding: $0, as: UTF8.self) } ?? type?.name
        return [kind.name, String(decoding: key, as: UTF8.self), state].compactMap { $0 }.joined(separator: " ")
    }
}

extension RequestBatch {
    mutating func call(_ command: CollectionCommand, _ words: [String]) {
        collection(command, words.map { Array($0.utf8) }, tag: 0)
    }
}

import KVBase
import KVRedisFormat
import KVRequests

/// Makes the writes that build a collection under a temporary key, and then give it to its real key.
///
/// Each write is a transaction that first checks a *marker*, an upload of one byte, and renames it. The marker's name
/// tells whether a write has been applied, so no write takes effect twice.
///
/// FLUSHALL deletes all pages but keeps temporary keys, and a command that meets a missing page stops its shard. Two
/// rules therefore keep every command away from a flushed collection:
///
/// 1. The marker loses its page too, which fails the transaction before it opens the collection.
/// 2. The temporary key expires no later than any of its fields, so the sweeper never purges fields from it.
struct StagedCollection {
    /// The checks that begin a transaction, by their position in it.
    enum Check: Int64 { case isNotApplied, keyIsFree, partsExist }

    let key: [UInt8]
    private let replaces: Bool
    private let policy: StringPolicy
    /// A random number that sets this value's temporary keys apart.
    private let owner: UInt64
    private var writeCount: UInt64 = 0
    private var firstFieldExpiry = UInt64.max

    init(for key: [UInt8], replaces: Bool, _ policy: StringPolicy, owner: UInt64) {
        (self.key, self.replaces, self.policy, self.owner) = (key, replaces, policy, owner)
    }

    private var hasParts: Bool { writeCount > 1 }

    /// Number 0 is the collection, and number `n` is the marker after `n` writes.
    private func temporaryKey(_ number: UInt64) -> [UInt8] {
        UploadedValue.key(owner: owner, number: number, in: key.withUnsafeBytes { Slot(key: $0) })
    }

    mutating func begin() -> RequestBatch {
        var batch = checks()
        batch.collection(.upload, [temporaryKey(1), Array("0".utf8), [1]], tag: 0)
        return joined(batch)
    }

    /// - Precondition: the part has elements.
    mutating func add(_ part: DumpPayload, now: UInt64) -> RequestBatch {
        if case let first = part.firstFieldExpiry(), first != 0 { firstFieldExpiry = min(firstFieldExpiry, first) }
        let life = UploadedValue.lifeMilliseconds
        let expiry: Expiry =
            firstFieldExpiry == .max ? .after(milliseconds: life) : .at(milliseconds: min(firstFieldExpiry, now + life))
        var batch = advancingMarker()
        batch.extend(temporaryKey(0), with: part, expiry: expiry)
        return joined(batch)
    }

    /// The last part is loaded into the real key, which sets the expiry and reports the event `restore`.
    mutating func finish(with part: DumpPayload, expiry: Expiry) -> RequestBatch {
        var batch = advancingMarker()
        if hasParts { batch.rename(temporaryKey(0), to: key) }
        let load = CollectionLoad(part, mode: hasParts ? .extend : .replace, expiry: expiry)
        batch.collection(load.command, load.arguments(key: key), tag: 0)
        return joined(batch)
    }

    /// Deletes the temporary keys, whether or not the latest write was applied.
    var removal: RequestBatch {
        var batch = RequestBatch()
        for (tag, number) in [max(writeCount, 1) - 1, writeCount, 0].enumerated() {
            temporaryKey(number).withUnsafeBytes { batch.delete($0, tag: UInt64(tag), flags: .blind) }
        }
        return batch
    }

    private func checks() -> RequestBatch {
        var batch = RequestBatch()
        batch.strings = policy
        temporaryKey(writeCount + 1).withUnsafeBytes { batch.check($0, .absent, tag: 0) }
        key.withUnsafeBytes { batch.check($0, replaces ? .none : .absent, tag: 0) }
        temporaryKey(0).withUnsafeBytes { batch.check($0, hasParts ? .present : .absent, tag: 0) }
        return batch
    }

    private func advancingMarker() -> RequestBatch {
        var batch = checks()
        batch.collection(.upload, [temporaryKey(writeCount), Array("1".utf8), []], tag: 0)
        batch.rename(temporaryKey(writeCount), to: temporaryKey(writeCount + 1))
        return batch
    }

    private mutating func joined(_ requests: RequestBatch) -> RequestBatch {
        var batch = requests
        writeCount += 1
        // Joining cannot fail, because all keys are in one slot.
        _ = batch.joinAsTransaction(from: 0, flags: .allOrNothing, tag: 0)
        if batch.outgrowsTransaction(from: 0) {
            batch.makeLastSpanSlots()
        }
        return batch
    }
}

extension RequestBatch {
    fileprivate mutating func rename(_ source: [UInt8], to destination: [UInt8]) {
        source.withUnsafeBytes { source in destination.withUnsafeBytes { rename(source, to: $0, tag: 0) } }
    }

    /// Adds the writes that extend a collection, with XADD for the entries of a stream whose items are too long.
    ///
    /// A payload lists a stream's entries in order, and then the state.
    mutating func extend(_ key: [UInt8], with part: DumpPayload, expiry: Expiry) {
        var short: [RedisElement] = []
        func loadShort(expiry: Expiry) {
            let load = CollectionLoad(DumpPayload(part.type, exchange(&short, with: [])), mode: .extend, expiry: expiry)
            collection(load.command, load.arguments(key: key), tag: 0)
        }
        for item in part.elements {
            guard part.type.traits.hasStreamItems, let fields = item.fieldsOfLongEntry else {
                short.append(item)
                continue
            }
            if !short.isEmpty { loadShort(expiry: .keep) }
            collection(.xadd, [key, item.member] + fields.map { Array($0) }, tag: 0)
        }
        loadShort(expiry: expiry)
    }
}

extension RedisElement {
    /// The fields of a stream's entry, if its item is too long for one argument.
    var fieldsOfLongEntry: [ArraySlice<UInt8>]? {
        guard value.count > Limits.valueBytesMax,
            case .entry(_, let fields) = StreamItem(member: member[...], value: value[...])
        else { return nil }
        return fields
    }
}

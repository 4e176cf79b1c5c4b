import KVBase
import KVCollections
import KVRequests
import Testing

@testable import KVShard

/// Two replicas of a shard with long strings: one has every row in memory, and the other reads each row from disk.
///
/// After every entry, both must have the same replies, rows and hash.
final class StringBench {
    /// Pages of 16 bytes: edits move a string into pages above 32 bytes, and a put does above 2 KiB.
    static let smallPages = StringPageSize(shift: 4) ?? .standard
    static let owner: UInt64 = 0xabc

    let (store, coldStore) = (MemoryRowStore(), MemoryRowStore())
    let warm: ApplyBench<MemoryRowStore>
    private let cold: ApplyBench<MemoryRowStore>
    var rules: StringRules?

    init(_ rules: StringRules? = StringRules(pageSize: smallPages)) {
        self.rules = rules
        store.change { $0.remembered = [:] }
        coldStore.change { $0.everyKeyIsCold = true }
        (warm, cold) = (ApplyBench([store]), ApplyBench([coldStore]))
    }

    var shard: ShardStateMachine<MemoryRowStore> { get throws { try #require(warm.applier[ShardID(0)]) } }
    /// The stored pages of bytes, without heads and maps.
    var pages: [[UInt8]: [UInt8]] {
        store.rows.filter { $0.key.withUnsafeBytes(PageKey.init(rowKey:))?.part == .bytes }
    }

    func batch(_ fill: (inout RequestBatch) -> Void) -> RequestBatch { RequestBatch(rules, fill) }

    /// Applies one entry.
    @discardableResult
    func run(_ fill: (inout RequestBatch) -> Void) throws -> [Answer] {
        try apply(warm.payload { $0 = batch(fill) })
    }

    @discardableResult
    func call(_ command: CollectionCommand, _ line: String) throws -> Answer {
        command.isWrite ? try run { $0.call(command, line) }[0] : try read { $0.call(command, line) }
    }

    private func apply(_ payload: [UInt8]) throws -> [Answer] {
        cold.time = warm.time
        let answers = try warm.apply(payload)
        let isSame = try answers == cold.apply(payload) && store.rows == coldStore.rows
        try #require(isSame && store.mark == coldStore.mark)
        return answers
    }

    /// Answers a read as a worker does, with only the first part of a long reply.
    func open(_ reader: ShardReader<MemoryRowStore>, _ fill: (inout RequestBatch) -> Void) throws -> (Answer, Listing?)
    {
        var answer: Answer?
        let rest = try batch(fill).bytes.withUnsafeBytes {
            try reader.readInParts(try Request($0), (warm.time, warm.time)) { result in
                switch result {
                case .success(let reply): answer = Answer(ordinal: 0, reply: reply)
                case .failure(let error): answer = .failed(0, error.code)
                }
            }.rest
        }
        return (try #require(answer), rest)
    }

    func read(_ fill: (inout RequestBatch) -> Void) throws -> Answer { try open(shard.reader, fill).0 }

    /// Reads the parts that remain after `open`.
    func parts(_ first: Listing?, _ reader: ShardReader<MemoryRowStore>) throws -> [[UInt8]] {
        var (rest, replies) = (first, [OwnedReply]())
        while let listing = rest {
            rest = try reader.resume(listing, loggedTime: warm.time) { replies.append(OwnedReply(copying: $0)) }
        }
        return try replies.map { try #require(try CollectionResult($0).bytes) }
    }

    func value(_ key: String) throws -> [UInt8]? { try read { $0.get(key) }.reply.value }

    /// Stores a value in parts, and returns the reference for its write.
    func upload(_ value: [UInt8], for key: String, number: UInt64 = 0) throws -> [UInt8] {
        let upload = TestUpload(value, for: key, number: number)
        for start in stride(from: 0, to: value.count, by: 512) {
            let end = min(value.count, start + 512)
            #expect(try run { $0.part(start..<end, of: upload) }[0].result == .integer(Int64(end)))
        }
        return upload.reference
    }

    /// Runs the collector, and checks that exactly the rows of the stored values remain.
    func collectAndVerify() throws {
        var collector = Collector()
        for _ in 0..<4 {
            var entry = EntryBuilder()
            let orphans = try collector.step(shard.pin())
            for orphan in orphans { entry.append(orphan, shard: ShardID(0), epoch: warm.epoch) }
            if !orphans.isEmpty { _ = try apply(entry.take()) }
        }
        let rows = ReadRows(try shard.reader, CommandContext(time: 0), memoryOnly: false)
        var usedCount = 0
        for (key, bytes) in store.rows where key[0] == TabletRows.userPrefix {
            let row = try bytes.withUnsafeBytes { KeyRow(try StoredValue($0)) }
            if row.kind.isSpread { usedCount += try CollectionEngine.verify(row, of: key.dropFirst(), on: rows).count }
        }
        #expect(store.rows.keys.count { $0[0] > TabletRows.userPrefix } == usedCount)
    }
}

struct TestUpload {
    let key: [UInt8]
    let value: [UInt8]

    init(_ value: [UInt8], for target: String, number: UInt64 = 0) {
        self.value = value
        key = UploadedValue.key(owner: StringBench.owner, number: number, in: Slot(key: Array(target.utf8)))
    }

    var reference: [UInt8] {
        UploadedValue.reference(to: key, length: value.count, checksum: value.withUnsafeBytes { CRC32C.checksum($0) })
    }
}

/// Bytes without zeros, in which a shifted or swapped page shows.
func pattern(_ count: Int, _ salt: Int = 0) -> [UInt8] { (0..<count).map { UInt8(($0 + salt) % 251 + 1) } }

extension Answer {
    var result: CollectionResult? { code == nil ? try? CollectionResult(reply) : nil }
}

extension RequestBatch {
    init(_ rules: StringRules?, _ fill: (inout RequestBatch) -> Void) {
        self.init { batch in
            batch.strings = rules.map { StringPolicy($0) }
            batch.strings?.uploadOwner = StringBench.owner
            fill(&batch)
        }
    }

    mutating func call(_ command: CollectionCommand, _ line: String) {
        collection(command, line.utf8.split(separator: 32).map(Array.init), tag: 0)
    }

    mutating func part(_ range: Range<Int>, of upload: TestUpload) {
        collection(.upload, [upload.key, Array("\(range.lowerBound)".utf8), Array(upload.value[range])], tag: 0)
    }

    mutating func put(
        _ key: String,
        bytes: [UInt8],
        _ condition: Condition = .none,
        _ expiry: Expiry = .none,
        _ flags: RequestFlags = []
    ) {
        Array(key.utf8).withUnsafeBytes { key in
            bytes.withUnsafeBytes { put(key, $0, tag: 0, condition: condition, expiry: expiry, flags: flags) }
        }
    }

    mutating func append(_ key: String, bytes: [UInt8]) {
        Array(key.utf8).withUnsafeBytes { key in bytes.withUnsafeBytes { append(key, $0, tag: 0) } }
    }

    mutating func setRange(_ key: String, _ offset: Int, bytes: [UInt8]) {
        Array(key.utf8).withUnsafeBytes { key in bytes.withUnsafeBytes { setRange(key, at: UInt64(offset), $0, tag: 0) }
        }
    }

    mutating func length(of key: String) { Array(key.utf8).withUnsafeBytes { head($0, tag: 0) } }

    mutating func getInParts(_ key: String) { Array(key.utf8).withUnsafeBytes { get($0, tag: 0, inParts: true) } }
}

import Glibc
import Testing

@testable import kvbench

@Suite struct `the YCSB workloads` {
    @Test(arguments: [
        ("a", ["read": 50, "update": 50]), ("B", ["read": 95, "update": 5]), ("c", ["read": 100]),
        ("D", ["read": 95, "insert": 5]), ("e", ["scan": 95, "insert": 5]),
        ("F", ["read": 50, "read-modify-write": 50]),
    ])
    func `each workload has YCSB's proportions`(_ name: String, _ expected: [String: Int]) throws {
        let workload = try #require(YCSBWorkload(name: name))
        let drawn = (0..<100).map { (workload.operation(UInt64($0)).name, 1) }
        #expect(Dictionary(drawn, uniquingKeysWith: +) == expected)
    }

    @Test(arguments: [["--workload", "g"], ["--workload", "a", "--mix", "put=1"]])
    func `an unknown workload or a conflicting option is refused`(_ words: [String]) {
        #expect(throws: (any Error).self) { try ClusterCommand.parse(words) }
    }

    @Test(arguments: [["--rate", "1e-12"], ["--timeout", "inf"], ["--duration", "nan"], ["--key-size", "1"]])
    func `a number out of range is refused by the name of its option`(_ words: [String]) throws {
        let error = try #require(throws: (any Error).self) { try ClusterCommand.parse(words) }
        #expect(ClusterCommand.message(for: error).hasPrefix("\(words[0]) must be from "))
    }

    @Test func `the first records have the keys that YCSB gives them`() {
        #expect(
            (0..<3).map(ycsbHash) == [6_284_781_860_667_377_211, 8_517_097_267_634_966_620, 1_820_151_046_732_198_393]
        )
    }

    @Test func `the most popular record gets the share of the first of ten billion ranks`() {
        var (chooser, random) = (RecordChooser(count: 100_000, prefersLatest: false), SplitMix(seed: 1))
        let drawn = (0..<50_000).map { _ in chooser.draw(random.next(), count: 100_000) }
        // The most popular record, rank 0, is hashed to key 77,211.
        #expect(abs(Double(drawn.count { $0 == 77_211 }) / 50_000 - 1 / 26.469) < 0.004)
    }

    @Test func `the latest distribution follows the inserts`() {
        var (chooser, random) = (RecordChooser(count: 10, prefersLatest: true), SplitMix(seed: 1))
        let drawn = (0..<50_000).map { _ in chooser.draw(random.next(), count: 1_000) }
        let sum = (1...1_000).reduce(0.0) { $0 + 1 / pow(Double($1), 0.99) }
        #expect(abs(Double(drawn.count { $0 == 999 }) / 50_000 - 1 / sum) < 0.01)
        #expect(drawn.allSatisfy { $0 < 1_000 })
    }

    @Test func `a record can be read only after all earlier inserts have finished`() {
        let records = RecordCounter(count: 5)
        #expect((0..<3).map { _ in records.beginInsert() } == [5, 6, 7])
        records.finishInsert(6)
        #expect(records.count == 5)
        records.finishInsert(5)
        #expect(records.count == 7)
    }

    @Test func `an insert writes ten fields and the index, and waits for both replies`() throws {
        let client = try Client(nil, records: 0)
        let commands = client.issue(until: "HSET")
        #expect(commands.map { $0.prefix(2) } == [["HSET", "user6284781860667377211"], ["ZADD", "_indices"]])
        #expect(commands[0].dropFirst(2).map(\.count) == (0..<10).flatMap { _ in [6, 100] })
        #expect(client.answer(":10\r\n") == .awaitsReply)
        #expect(client.records.count == 0)
        #expect(client.answer(":1\r\n") == .finished)
        #expect(client.records.count == 1)
    }

    @Test func `an insert fails if only its first command does`() throws {
        let client = try Client(nil, records: 0)
        _ = client.issue(until: "HSET")
        #expect([client.answer("-OOM full\r\n"), client.answer(":1\r\n")] == [.awaitsReply, .finished])
        #expect(client.source.meter.tally.failures == ["OOM": 1])
    }

    @Test func `a scan reads every key that the index returns, and counts once`() throws {
        let client = try Client(.e, records: 10)
        _ = client.issue(until: "ZRANGEBYSCORE")
        #expect(client.answer("*2\r\n$5\r\nuser1\r\n$5\r\nuser2\r\n") == .continued)
        #expect(client.takeCommands() == [["HGETALL", "user1"], ["HGETALL", "user2"]])
        #expect([client.answer(Client.record), client.answer(Client.record)] == [.awaitsReply, .finished])
        #expect(client.counted(.scan).operations == 1)
        #expect(client.counted(.scan).absent == 0)
    }

    @Test func `a scan of an empty index finishes and finds nothing`() throws {
        let client = try Client(.e, records: 10)
        _ = client.issue(until: "ZRANGEBYSCORE")
        #expect(client.answer("*0\r\n") == .finished)
        #expect(client.counted(.scan).absent == 1)
    }

    @Test func `scans ask for 1 to 100 records`() throws {
        let client = try Client(.e, records: 10)
        let lengths = (0..<2_000).compactMap { _ in client.issue(until: "ZRANGEBYSCORE")[0].last.flatMap { Int($0) } }
        #expect(Set(lengths) == Set(1...100))
    }

    @Test func `a read-modify-write updates the record after reading it, and counts once`() throws {
        let client = try Client(.f, records: 1_000)
        var read: [String]
        repeat { read = client.issue(until: "HGETALL")[0] } while client.answer(Client.record) == .finished
        #expect(client.takeCommands().map { $0.prefix(2) } == [["HSET", read[1]]])
        #expect(client.counted(.readModifyWrite).operations == 0)
        #expect(client.answer(":0\r\n") == .finished)
        #expect(client.counted(.readModifyWrite).operations == 1)
    }
}

/// Drives a source as the request loop does, without sockets.
private final class Client {
    static let record = "*2\r\n$6\r\nfield0\r\n$1\r\nx\r\n"

    let records: RecordCounter
    let source: YCSBSource
    private let queue = ByteQueue()
    private var request = IssuedRequest(tag: 0, due: 0, sent: 0)

    init(_ workload: YCSBWorkload?, records count: UInt64) throws {
        let settings = LoadSettings(
            endpoints: [],
            threads: 1,
            connections: 1,
            pipeline: 1,
            seconds: 1,
            warmupSeconds: 0,
            mix: try OperationMix("put=1"),
            keys: .init(order: .uniform, count: count, bytes: 16),
            valueBytes: 8...8,
            seed: 1,
            timeoutSeconds: 1,
            workload: workload ?? .a
        )
        records = RecordCounter(count: count)
        source = YCSBSource(settings, workload: workload, records: records, thread: 0, begin: 0)
    }

    /// Issues operations until one starts with this command, and returns the commands of that operation.
    func issue(until name: String) -> [[String]] {
        while true {
            request.tag = source.issue(into: queue, due: 0)
            let commands = takeCommands()
            if commands.first?.first == name { return commands }
        }
    }

    /// Hands a reply to the latest operation.
    func answer(_ text: String) -> RequestProgress? {
        Array(text.utf8).withUnsafeBytes { bytes in
            guard case .reply(let reply, _) = ReplyScanner.scan(bytes) else { return nil }
            let progress = source.advance(request, reply, into: queue)
            if progress == .finished { source.completed(request, reply, now: 1_000) }
            return progress
        }
    }

    func takeCommands() -> [[String]] {
        defer { queue.clear() }
        return elements(queue.bytes).map { elements($0).map { String(decoding: $0, as: UTF8.self) } }
    }

    func counted(_ operation: YCSBWorkload.Operation) -> LoadTally.PerKind {
        source.meter.tally.kinds[operation.rawValue]
    }

    /// Splits a command into arguments.
    ///
    /// `ReplyScanner` can parse them, because commands are encoded like array replies.
    private func elements(_ bytes: UnsafeRawBufferPointer) -> [UnsafeRawBufferPointer] {
        guard case .reply(let first, let size) = ReplyScanner.scan(bytes) else { return [] }
        return [first.body] + elements(UnsafeRawBufferPointer(rebasing: bytes[size...]))
    }
}

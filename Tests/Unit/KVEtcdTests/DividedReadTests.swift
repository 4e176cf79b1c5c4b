import KVFakeService
import Testing

@testable import KVEtcd

@Suite struct DividedReadTests {
    private let store = MemoryEtcdRows()

    /// Runs the reads as the node does, and calls `change` after each one.
    private func pieces(of step: EtcdStep, change: () throws -> Void = {}) throws -> [[UInt8]] {
        var (divided, counts) = (try #require(DividedRead(step)), PageCounts())
        var (pieces, sentBytes, sizes): ([[UInt8]], Int, Set<Int>) = ([], 0, [])
        while let next = divided.nextStep {
            let result = try store.run(EtcdCommand.step(next).transmitted())
            if result.refusal == .responseTooLarge, divided.shrinkNextStep() { continue }
            try #require(result.refusal == nil)
            try divided.add(result, &counts, roomBytes: 0)
            while let piece = divided.takePiece() {
                pieces.append(piece)
                sentBytes += piece.count
                sizes.insert(sentBytes + divided.bytesLeft)
            }
            try change()
        }
        #expect(sizes == [sentBytes])
        return pieces
    }

    private func sorted(by target: EtcdRange.Target, _ order: EtcdRange.Order, limit: Int64 = 0) -> EtcdStep {
        var range = EtcdRange(.everything)
        (range.target, range.order, range.limit) = (target, order, limit)
        return .range(range)
    }

    private func expectSameAnswerAsOneRead(_ step: EtcdStep) throws {
        try store.write(.set("c", "2"), .set("a", "3"), .set("d", ""), .set("b", "1"), .set("a", "4"))
        let expected = try store.run(.step(step)).message
        let found = try pieces(of: step) { try store.write(.remove("c"), .set("a", "5"), .set("e")) }
        #expect(Array(found.joined()) == expected)
    }

    @Test(arguments: [EtcdRange.Target.key, .version, .createRevision, .modRevision, .value], [Int64(0), 3])
    func `a sorted range equals one read, despite changes`(target: EtcdRange.Target, limit: Int64) throws {
        try expectSameAnswerAsOneRead(sorted(by: target, .descending, limit: limit))
    }

    @Test(arguments: [Int64(2), 9]) func `a transaction equals one read, despite changes`(version: Int64) throws {
        let test = EtcdComparison(EtcdKeyRange(bytes("a")), .version, .equal, version)
        let absent = EtcdStep.range(EtcdRange(EtcdKeyRange(bytes("z"))))
        let inner = EtcdStep.transaction(EtcdTransaction(if: [test], then: [.list(limit: 2)], else: []))
        let success = [.list(), inner, absent, sorted(by: .modRevision, .ascending), .list(at: 3)]
        try expectSameAnswerAsOneRead(.transaction(EtcdTransaction(if: [test], then: success, else: [inner, absent])))
    }

    @Test func `an empty response is one piece`() throws {
        let test = EtcdComparison(EtcdKeyRange(bytes("a")), .version, .equal, 1)
        #expect(try pieces(of: .transaction(EtcdTransaction(if: [test], then: [.list()]))) == [[]])
    }

    @Test(arguments: [true, false]) func `a response beyond the limit of one read comes in short pieces`(
        isSorted: Bool
    ) throws {
        // In descending order, 127 short values make the batches grow, and the next batch holds all 70 long ones.
        let names = (100..<297).map { "\($0)" }
        let long = [UInt8](repeating: 1, count: 1 << 20)
        for (index, name) in names.enumerated() { try store.write(.put(EtcdPut(bytes(name), index < 70 ? long : [1]))) }
        let step = isSorted ? sorted(by: .key, .descending) : .all([.list()])
        #expect(try store.run(.step(step)).refusal == .responseTooLarge)

        let found = try pieces(of: step)
        #expect(found.map(\.count).allSatisfy { $0 < 3 << 20 })
        let whole = ProtobufFields(found.reduce(into: []) { $0 += $1 })
        let range = try #require(isSorted ? whole : whole.messages(3).first?.messages(1).first)
        let pairs = range.messages(2)
        #expect(pairs.flatMap { $0.strings(1) } == (isSorted ? names.reversed() : names).map(bytes))
        #expect(pairs.flatMap { $0.strings(5) }.reduce(0) { $0 + $1.count } == 70 * long.count + 127)
        #expect([range.number(3), range.number(4)] == [0, 197])
    }

    @Test func `a whole response is cut between its keys`() throws {
        try store.write(.all(["a", "b", "c", "d", "e"].map { .set($0, filler(1 << 20)) }))
        let whole = try store.run(.step(sorted(by: .key, .descending, limit: 4)))
        var divided = try DividedRead(cutting: whole)
        #expect(divided.bytesLeft == whole.message.count && divided.revision == 2)
        var pieces: [ProtobufFields] = []
        while let piece = divided.takePiece() { pieces.append(ProtobufFields(piece)) }
        let keys = pieces.map { $0.messages(2).flatMap { $0.strings(1) } }
        #expect(keys == [["e", "d"].map(bytes), ["c", "b"].map(bytes)])
        #expect(pieces.map { [$0.number(3), $0.number(4)] } == [[0, 0], [1, 5]] && divided.bytesLeft == 0)
    }

    @Test func `writes, and ranges that gain nothing, are not divided`() {
        var keys = EtcdRange(.everything)
        (keys.order, keys.isKeysOnly) = (.descending, true)
        for step in [.list(), .range(keys), .all([.list(), .set("a")]), EtcdStep.remove("a")] {
            #expect(DividedRead(step) == nil)
        }
    }

    @Test func `sorted keys are refused if other responses have used up their memory`() throws {
        try store.write(.set("a"))
        var (divided, counts) = (try #require(DividedRead(sorted(by: .key, .descending))), PageCounts())
        let keys = try store.run(.step(#require(divided.nextStep)))
        #expect(throws: EtcdRefusal.responseTooLarge) {
            try divided.add(keys, &counts, roomBytes: -EtcdLimits.workBytesMax)
        }
    }
}

import KVBase
import KVRequests
import Testing

struct SequenceFormatTests {
    private func reads(_ keys: String...) -> RequestBatch {
        var batch = RequestBatch()
        for key in keys { Array(key.utf8).withUnsafeBytes { batch.get($0, tag: 0) } }
        return batch
    }

    private func joined(_ jobs: RequestBatch...) -> RequestBatch {
        var batch = RequestBatch()
        for job in jobs { batch.addJob(job) }
        batch.joinAsSequence()
        return batch
    }

    /// Decodes a sequence as its receiver does, and returns the operations of its jobs.
    private func operations(_ bytes: [UInt8]) throws -> [KVRequests.Operation] {
        try bytes.withUnsafeBytes { (buffer) throws -> [KVRequests.Operation] in
            var request = try Request(buffer)
            if case .coordinated(let inner) = request.body { request = try Request(inner) }
            guard case .sequence(let jobs) = request.body else { return [] }
            return try Request.requests(ofTransaction: jobs).map { $0.operation }
        }
    }

    @Test func `a sequence has the documented bytes`() {
        let batch = joined(reads("foo"), reads(""))
        let expected: [UInt8] = [45, 0, 0x96, 0x2f, 0, 8, 1, 0, 0x96, 0x2f, 3, 0x66, 0x6f, 0x6f, 5, 1, 0, 0, 0, 0]
        #expect(batch.bytes == expected)
        #expect(batch.items.count == 1)
    }

    @Test(arguments: [false, true])
    func `each command is decoded as one job`(isCoordinated: Bool) throws {
        var script = RequestBatch()
        script.program([1], key: .empty, tag: 0)
        script.coordinateLast()
        var batch = joined(reads("a"), reads("b", "c"), script)
        if isCoordinated { batch.coordinateLast() }
        #expect(try operations(batch.bytes) == [.get, .across, .program])
        let areSequences: [Bool] = [batch, script].map { one in
            one.bytes.withUnsafeBytes { Request.isSequence($0, one.items[0].operation) }
        }
        #expect(areSequences == [true, false])
    }

    @Test(arguments: [false, true])
    func `a sequence inside a sequence is refused`(isCoordinated: Bool) {
        var batch = joined(reads("a"))
        if isCoordinated { batch.coordinateLast() }
        batch.joinAsSequence()
        let bytes = batch.bytes
        #expect(throws: DecodingError.self) { try operations(bytes) }
    }

    /// The operations are transaction and across.
    @Test(arguments: [[32, 0, 0, 0, 0, 11], [38, 0, 0, 0, 0]] as [[UInt8]])
    func `a sequence inside an atomic request is refused`(header: [UInt8]) {
        let bytes = header + joined(reads("")).bytes
        #expect(throws: DecodingError.self) { try operations(bytes) }
    }

    /// The jobs are empty, cut short, in a wrong slot, a check, a clear, and internal.
    @Test(
        arguments: [
            [0], [5, 1, 0, 0, 0], [5, 1, 0, 1, 0, 0], [6, 24, 0, 0, 0, 0, 1], [5, 25, 0, 0, 0, 0], [5, 64, 0, 0, 0, 0],
        ] as [[UInt8]]
    )
    func `an invalid job is refused`(job: [UInt8]) {
        let bytes = joined(reads("a")).bytes + job
        #expect(throws: DecodingError.self) { try operations(bytes) }
    }
}

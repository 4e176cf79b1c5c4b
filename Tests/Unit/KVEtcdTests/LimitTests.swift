import KVFakeService
import KVTestSupport
import Testing

@testable import KVEtcd

@Suite struct LimitTests {
    private let store = MemoryEtcdRows()
    private let format = EtcdRowFormat(MemoryEtcdRows.slot)

    private static func nested(_ depth: Int) -> EtcdStep { (0..<depth).reduce(.set("a")) { inner, _ in .all([inner]) } }

    @Test func `requests are checked as in etcd`() {
        var (keepsValue, keepsLease) = (EtcdPut([1], [1]), EtcdPut([1], [], lease: 1))
        (keepsValue.keepsValue, keepsLease.keepsLease) = (true, true)
        let reads = [EtcdStep](repeating: .list(), count: 128)
        let cases: [(EtcdStep, EtcdRefusal?)] = [
            (.set(""), .emptyKey), (.all([.remove("")]), .emptyKey), (.put(keepsValue), .valueProvided),
            (.put(keepsLease), .leaseProvided), (.all(reads), nil), (.all(reads + [.list()]), .tooManyOperations),
            (.all([.all(reads)]), .tooManyOperations), (Self.nested(128), nil), (Self.nested(129), .tooManyOperations),
            (.all([.set("a"), .set("a")]), .duplicateKey), (.all([.set("b"), .remove("a", to: "c")]), .duplicateKey),
            (.all([.set("a"), .all([.set("a")])]), .duplicateKey), (.all([.remove("a"), .remove("a")]), nil),
            (.all([.transaction(EtcdTransaction(if: [], then: [.set("a")], else: [.set("a")]))]), nil),
        ]
        for (index, (step, expected)) in cases.enumerated() {
            var found: EtcdRefusal?
            do { try step.check(EtcdLimits()) } catch { found = error }
            #expect(found == expected, "case \(index)")
        }
    }

    @Test func `replicas decode and run the deepest transaction that a node accepts, and no deeper one`() throws {
        #expect(try store.run(EtcdCommand.step(Self.nested(128)).transmitted()).revision == 2)
        #expect(throws: (any Error).self) { try EtcdCommand.step(Self.nested(129)).transmitted() }
    }

    @Test func `a key that is too long undoes its transaction, but not the rest of the entry`() throws {
        let steps: [EtcdStep] = [.set("a", "1"), .all([.set("a", "2"), .set(filler(16_385))]), .set(filler(16_384))]
        let results = try store.withEntry { writer in try steps.map { try writer.apply(.step($0)) } }
        #expect(results.map(\.refusal) == [nil, .keyTooLong, nil] && results.map(\.revision) == [2, 2, 3])
        #expect(try store.view().head(of: bytes("a"))?.version == 1)
    }

    @Test func `a transaction handles at most 64 MiB, and then fills its entry`() throws {
        try store.write(.set("a", filler(1 << 20)))
        let comparisons = [EtcdComparison](
            repeating: EtcdComparison(EtcdKeyRange([97]), .value, .notEqual, 0),
            count: 64
        )
        #expect(
            try store.refusal(of: .step(.transaction(EtcdTransaction(if: comparisons, then: [])))) == .responseTooLarge
        )
        try store.withEntry { writer in
            let result = try writer.apply(.step(.transaction(EtcdTransaction(if: comparisons, then: [.set("b")]))))
            #expect(result.refusal == .transactionTooLarge && writer.isFull)
        }
    }

    @Test func `each level of nesting counts its response as work`() throws {
        try store.write(.set("a", filler(1 << 20)))
        let step = (0..<65).reduce(EtcdStep.list()) { inner, _ in .all([inner]) }
        #expect(try store.refusal(of: .step(step)) == .responseTooLarge)
    }

    @Test func `empty ranges count as work`() throws {
        try store.withEntry { writer in
            _ = try writer.apply(.step(.all([EtcdStep](repeating: .remove("a", to: "b"), count: 16_000))))
            #expect(writer.isFull)
        }
    }

    @Test(.long) func `the fullest lease can be revoked, although one more key could not be deleted with it`() throws {
        try store.run(.grant(lease: 1, seconds: 5))
        try store.write(.all((100_000..<200_000).map { .set("\($0)" + filler(161), lease: 1) }), .set("a"))
        #expect(try store.refusal(of: .step(.remove("0", to: "b"))) == .transactionTooLarge)
        #expect(try store.refusal(of: .revoke(lease: 1)) == nil)
    }

    @Test(arguments: [EtcdLease(seconds: 5, keyCount: 99_999), EtcdLease(seconds: 5, keyBytes: 16 << 20 - 1)])
    func `a full lease takes no further key, but its keys can change`(lease: EtcdLease) throws {
        store.rows[format.lease(1)] = lease.encoded
        try store.write(.set("a", lease: 1), .set("a", lease: 1))
        #expect(try store.refusal(of: .step(.set("b", lease: 1))) == .leaseFull)
    }

    @Test func `leases are limited in length and number`() throws {
        var state = EtcdState()
        state.leaseCount = 999_999
        store.rows[format.state] = state.encoded
        #expect(try store.refusal(of: .grant(lease: 1, seconds: 9_000_000_001)) == .leaseTooLong)
        #expect(try store.refusal(of: .grant(lease: 1, seconds: 9_000_000_000)) == nil)
        #expect(try store.refusal(of: .grant(lease: 2, seconds: 5)) == .tooManyLeases)
    }

    @Test(arguments: [Int64.min, -2, -1, 0, .max])
    func `an extreme number leaves readable rows`(number: Int64) throws {
        try store.write(.set("a"), .set("a"))
        let commands: [EtcdCommand] = [
            .step(.list(at: number)), .step(.all([.set("b"), .list(at: number, limit: number)])),
            .compact(revision: number, isPhysical: false), .grant(lease: 1, seconds: number),
            .grant(lease: number, seconds: 5), .step(.set("a", lease: number)), .renew(lease: number),
            .expire(lease: number, renewal: number), .revoke(lease: number), .events(from: number, .everything),
        ]
        for command in commands { _ = try store.refusal(of: command.transmitted()) }
        try store.collect()
        #expect(try !store.decodedRows().isEmpty)
    }
}

import KVEtcd
import KVFakeService
import Testing

@Suite struct EtcdImportTests {
    private let store = MemoryEtcdRows()

    private func key(_ name: String, at revision: Int64 = 40, lease: Int64 = 0) -> EtcdImportStep.Key {
        .init(
            EtcdPut(bytes(name), bytes(name + "!"), lease: lease),
            createRevision: 30,
            modRevision: revision,
            version: 3
        )
    }

    private func refusals(_ id: Int64, _ steps: EtcdImportStep...) throws -> [EtcdRefusal] {
        try steps.compactMap { try store.refusal(of: EtcdCommand.importing(id: id, $0).transmitted()) }
    }

    @Test func `keys keep their numbers and leases, although each step is repeated`() throws {
        let add = EtcdImportStep.add(leases: [.init(id: 7, seconds: 60)], keys: [key("a", lease: 7), key("b")])
        let finish = EtcdImportStep.finish(sourceRevision: 50, keyCount: 2)
        #expect(try refusals(1, .begin, add, .begin, add, finish, finish, .begin, .cancel) == [])
        let result = try store.run(.step(.list()))
        let keys = ProtobufFields(result.message).messages(2)
        #expect(result.revision == 1_000_000_050)
        #expect(keys.map { [2, 3, 4, 6].map($0.number) } == [[30, 40, 3, 7], [30, 40, 3, 0]])
        #expect(keys.flatMap { $0.strings(5) } == [bytes("a!"), bytes("b!")])
        #expect(try store.refusal(of: .step(.list(at: 50))) == .compacted)
    }

    @Test func `an unused keyspace of a restored cluster accepts an import, and never goes back`() throws {
        store.firstRevision = 5_000_000_000
        #expect(try refusals(1, .begin, .cancel) == [] && store.run(.state).revision == 5_000_000_000)
        let add = EtcdImportStep.add(leases: [], keys: [key("a")])
        #expect(try refusals(2, .begin, add, .finish(sourceRevision: 50, keyCount: 1)) == [])
        #expect(try store.run(.state).revision == 6_000_000_000 && refusals(3, .begin) == [.keyspaceInUse])
    }

    @Test(arguments: [EtcdImportStep.cancel, .finish(sourceRevision: 50, keyCount: 0)])
    func `an import that was unfinished at a restore ends beyond the lost revisions`(end: EtcdImportStep) throws {
        #expect(try refusals(1, .begin) == [])
        store.firstRevision = 5_000_000_000
        #expect(try refusals(1, end) == [] && store.run(.state).revision >= 5_000_000_000)
    }

    @Test func `imported versions are collected like others`() throws {
        #expect(
            try refusals(1, .begin, .add(leases: [], keys: [key("a")]), .finish(sourceRevision: 50, keyCount: 1)) == []
        )
        try store.write(.remove("a"), .set("b"))
        try store.run(.compact(revision: 1_000_000_052, isPhysical: false))
        try store.collect()
        #expect(try store.rows.count == 3 && store.view().state.storedBytes == 2)
    }

    @Test func `clients are refused until the import is cancelled`() throws {
        #expect(try refusals(1, .begin, .add(leases: [], keys: [key("a")])) == [])
        #expect(try [.step(.list()), .step(.set("a"))].map(store.refusal) == [.importRunning, .importRunning])
        #expect(try refusals(2, .cancel) == [])
        #expect(try store.rows.count == 1 && store.view().state == EtcdState())
    }

    @Test func `a second import discards the first`() throws {
        let add = EtcdImportStep.add(leases: [.init(id: 7, seconds: 60)], keys: [key("a")])
        #expect(try refusals(1, .begin, add) + refusals(2, .begin) + refusals(1, add) == [.importReplaced])
        #expect(store.rows.count == 1)
    }

    @Test(arguments: [EtcdCommand.step(.set("a")), .grant(lease: 1, seconds: 5)])
    func `a used keyspace is refused`(use: EtcdCommand) throws {
        try store.run(use)
        #expect(try refusals(1, .begin) == [.keyspaceInUse])
    }

    @Test func `contradictions are refused`() throws {
        #expect(try refusals(1, .begin, .add(leases: [], keys: [key("a")])) == [])
        #expect(try refusals(1, .add(leases: [], keys: [key("b", lease: 9)])) == [.leaseNotFound])
        let steps: [EtcdImportStep] = [
            .add(leases: [], keys: [key("b", at: -1)]), .finish(sourceRevision: 50, keyCount: 2),
            .finish(sourceRevision: 39, keyCount: 1), .finish(sourceRevision: .max, keyCount: 1),
        ]
        for step in steps { #expect(try refusals(1, step) == [.importInconsistent]) }
    }
}

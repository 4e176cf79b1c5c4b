import KVEtcd
import KVEtcdSnapshot
import KVTestSupport
import Synchronization
import Testing

@testable import kvctl

struct EtcdFileImportTests {
    private let file = Result { try EtcdFileSource.open(Project.file("Tests/Fixtures/etcd-3.4.db").path) }

    @Test func `a snapshot is imported in the same steps as a running etcd`() async throws {
        let source = try EtcdFileSource(file.get(), named: "f", acceptsDamagedMetaPage: false)
        let steps = Mutex<[EtcdImportStep]>([])
        let job = EtcdImport(source, acceptsChanges: false) { step in
            steps.withLock { $0.append(step) }
            return 100
        }
        try await job.run()
        #expect(await job.summary == .init(keys: 3, leases: 1, bytes: 9_012, sourceRevision: 8, revision: 100))
        let taken = steps.withLock { $0 }
        #expect(taken.prefix(2) == [.begin, .add(leases: [.init(id: 7, seconds: 9_000)], keys: [])])
        #expect(taken.count == 4 && taken.last == .finish(sourceRevision: 8, keyCount: 3))
    }

    @Test func `a folder, a missing file and a compressed file are named`() {
        let folder = Project.file("Tests/Fixtures").path
        for (path, cause) in [(folder, "is a folder"), (folder + "/none", "no such file")] {
            let failure = #expect(throws: CtlFailure.self) { try EtcdFileSource.open(path) }
            #expect(failure?.message.contains(cause) == true)
        }
        let failure = #expect(throws: CtlFailure.self) {
            try EtcdFileSource(SnapshotFile([0x1f, 0x8b, 8]), named: "a.gz", acceptsDamagedMetaPage: false)
        }
        #expect(failure?.message == "a.gz is a gzip file; unpack it first with 'gunzip'")
    }
}

import KVEtcd
import KVRequests
import KVService
import NIOCore
import Testing

@testable import KVEtcdServer

struct EtcdSnapshotCallTests {
    private static let denied = "7 etcdserver: permission denied"

    private func save(on bench: EtcdBench) throws -> BenchCall {
        try BenchCall(bench.server, "/etcdserverpb.Maintenance/Snapshot", [[]])
    }

    private func piece(_ bytes: [UInt8], left: Int) -> Result<EtcdLongMessage.Step, EtcdFailure> {
        .success(.piece(EtcdReply(revision: 7, term: 3, message: bytes), bytesLeft: left))
    }

    @Test func `each piece is a response, and is fetched only after the client has read the one before`() throws {
        let (bench, hash) = (EtcdBench(), [UInt8](repeating: 9, count: 32))
        let (call, header): (_, [UInt8]) = (try save(on: bench), [10, 8, 8, 9, 16, 1, 24, 7, 32, 3])
        bench.keyspace.supply(.success(.measuring))
        let expected: [(bytes: [UInt8], left: Int, remaining: UInt8)] = [([1, 2], 33, 1), ([3], 32, 0), (hash, 0, 0)]
        for (bytes, left, remaining) in expected {
            #expect(bench.keyspace.fetches.count == 1)
            bench.keyspace.supply(piece(bytes, left: left))
            #expect(bench.keyspace.fetches.isEmpty)
            let (messages, status) = try call.read()
            #expect(messages.map(Array.init(buffer:)) == [header + [16, remaining, 26, UInt8(bytes.count)] + bytes])
            #expect(status == (left == 0 ? "0" : nil))
        }
        #expect(bench.keyspace.fetches.isEmpty && bench.keyspace.file == nil)
    }

    @Test func `a failure in the middle ends the call with its cause`() throws {
        let bench = EtcdBench()
        let call = try save(on: bench)
        bench.keyspace.supply(piece([1], left: 40))
        #expect(try call.status == nil)
        bench.keyspace.supply(.failure(.failed(ServiceError(.timeout, "node 2 did not answer"))))
        #expect(try call.status == "10 kv: the snapshot failed: node 2 did not answer")
        #expect(bench.keyspace.file == nil)
    }

    @Test(arguments: [ServiceError.Code.noLeader, .timeout, .unavailable, .moving])
    func `a save that cannot begin is aborted, because etcdctl would repeat an unavailable one forever`(
        code: ServiceError.Code
    ) throws {
        let bench = EtcdBench()
        let call = try save(on: bench)
        bench.keyspace.supply(.failure(.failed(ServiceError(code, "no majority"))))
        #expect(try call.status == "10 kv: the snapshot failed: no majority")
    }

    @Test func `a client that leaves releases the file`() throws {
        let bench = EtcdBench()
        let call = try save(on: bench)
        #expect(bench.keyspace.file != nil)
        _ = try call.channel.finish()
        #expect(bench.keyspace.file == nil)
    }

    @Test func `only administrators and users who may back up can save, for as long as they have the right`() throws {
        let bench = EtcdBench(needsLogin: true) { $0.certifiedName = { _ in "app" } }
        let grants = [AccessGrant(.all, prefix: [])]
        bench.change(.addUser("app", isAdministrator: false, passwordHash: "", grants: grants))
        #expect(try save(on: bench).status == Self.denied && bench.keyspace.fetches.isEmpty)

        bench.change(.allowBackups("app", true))
        let call = try save(on: bench)
        #expect(try call.status == nil)
        bench.change(.allowBackups("app", false))
        bench.keyspace.supply(piece([1], left: 40))
        let (messages, status) = try call.read()
        #expect(messages.isEmpty && status == Self.denied)

        bench.change(.setAdministrator("app", true))
        #expect(try save(on: bench).status == nil && bench.keyspace.fetches.count == 1)
        #expect(try save(on: EtcdBench(needsLogin: true)).status == "3 etcdserver: user name is empty")
    }
}

import KVAccess
import KVBase
import KVRequests
import KVService
import Synchronization
import Testing

/// ACL rules as they apply to HTTP and gRPC, through a `ClientSession` that sees only requests.
@Suite struct SelectorSessionTests {
    private let service = RecordingService()
    private let control = AccessControl()

    private func session(_ rules: String) throws -> ClientSession {
        var state = AccessState()
        try state.set("u on \(rules)")
        control.adopt(sampleCatalog)
        control.update(state)
        let session = ClientSession(service, control)
        session.begin(as: control.principal("u"))
        return session
    }

    private func allows(
        _ session: ClientSession,
        _ key: String,
        _ add: (inout RequestBatch, UnsafeRawBufferPointer) -> Void
    ) -> Bool {
        var batch = RequestBatch()
        Array(key.utf8).withUnsafeBytes { add(&batch, $0) }
        return session.mayDo(batch)
    }

    @Test func `a request needs its command and its key in one selector`() throws {
        let session = try session("+get ~a:* (+set %W~b:?)")
        #expect(allows(session, "a:1") { $0.get($1, tag: 0) })
        #expect(allows(session, "b:1") { $0.put($1, $1, tag: 0) })
        #expect(!allows(session, "a:1") { $0.put($1, $1, tag: 0) })
        #expect(!allows(session, "b:12") { $0.put($1, $1, tag: 0) })
        #expect(!allows(session, "b:1") { $0.put($1, $1, tag: 0, flags: .returnPrevious) })
        #expect(!allows(session, "a:1") { $0.delete($1, tag: 0) })
    }

    @Test(arguments: [("+get ~*", false), ("+get +select ~*", true), ("+get ~* (+select)", true)])
    func `a key of another database needs the right to select`(_ rules: String, _ expected: Bool) throws {
        let (session, second) = (try session(rules), try #require(Database(1)))
        var batch = RequestBatch()
        second.stored("k".utf8).withUnsafeBytes { batch.get($0, tag: 0) }
        #expect(session.mayDo(batch) == expected)
        #expect(allows(session, "k") { $0.get($1, tag: 0) })
        let reader = try #require(session.principal).running(["get"])
        #expect(reader.readableRanges.contains { $0.contains(second.stored("k".utf8)) } == expected)
    }

    @Test func `every request of a transaction is checked`() throws {
        let session = try session("+set ~*")
        let isAllowed = allows(session, "k") { batch, key in
            batch.put(key, key, tag: 0)
            batch.delete(key, tag: 0)
            _ = batch.joinAsTransaction(from: 0, tag: 0)
        }
        #expect(!isAllowed)
    }

    @Test(arguments: [(CollectionLoad.Mode.extend, true), (.replace, false)])
    func `replacing a collection also counts as DEL`(_ mode: CollectionLoad.Mode, _ expected: Bool) throws {
        let load = CollectionLoad(.hash, [], mode: mode, expiry: .keep)
        let session = try session("+@hash ~*")
        #expect(allows(session, "k") { $0.collection(.load, load.arguments(key: Array($1)), tag: 0) } == expected)
    }

    @Test(arguments: [("~k", true, true), ("%R~k", true, false), ("%W~k", false, true), ("~other", false, false)])
    func `a command on one collection needs its own permission`(_ rule: String, _ reads: Bool, _ writes: Bool) throws {
        _ = try session("+@all \(rule)")
        let user = try #require(control.principal("u"))
        func isAllowed(_ command: CollectionCommand, _ words: [String]) throws -> Bool {
            var batch = RequestBatch()
            batch.collection(command, words.map { Array($0.utf8) }, tag: 0)
            return try batch.bytes.withUnsafeBytes { try Request($0).isAllowed(to: user) }
        }
        #expect(try isAllowed(.hget, ["k", "f"]) == reads)
        #expect(try isAllowed(.hset, ["k", "f", "v"]) == writes)
        #expect(try isAllowed(.hincrby, ["k", "f", "1"]) == (reads && writes))
    }

    @Test func `a change of rules applies to the next batch`() throws {
        let session = try session("+get ~a")
        #expect(allows(session, "a") { $0.get($1, tag: 0) })
        var state = control.current
        try state.set("u resetkeys ~b")
        control.update(state)
        #expect(!allows(session, "a") { $0.get($1, tag: 0) })
        #expect(allows(session, "b") { $0.get($1, tag: 0) })
    }

    @Test func `no pattern reaches the internal keys`() throws {
        let session = try session("+@all ~*")
        let isReadable = Database.system.stored("functions".utf8).withUnsafeBytes { session.mayRead($0) }
        #expect(!isReadable)
    }

    private func scan(_ session: ClientSession, _ request: ScanRequest) throws -> ScanPage {
        let result = Mutex<Result<ScanPage, ServiceError>?>(nil)
        session.scan(request) { found in result.withLock { $0 = found } }
        return try #require(result.withLock { $0 }).get()
    }

    @Test(arguments: [false, true])
    func `a listing pages through the keys that match a glob, and no others`(_ isReversed: Bool) throws {
        let readable = ["k0:ok", "k7:ok", "k9:ok"]
        service.rows.withLock { $0 = (readable + (0..<1_500).map { "k5:\($0)" } + ["z:ok"]).map { Array($0.utf8) } }
        let session = try session("+scan ~k*:ok %W~z*")
        var request = ScanRequest(limit: 1, isReversed: isReversed, keysOnly: true)
        var found: [String] = []
        while true {
            let page = try scan(session, request)
            found += page.rows.map { String(decoding: $0.key, as: UTF8.self) }
            #expect(page.rows.count <= 1)
            guard page.hasMore else { break }
            let last = try #require(page.rows.last).key
            if isReversed { request.end = last } else { request.start = last + [0] }
        }
        #expect(found == (isReversed ? readable.reversed() : readable))
        #expect(throws: ServiceError.commandDenied(["scan", "get"])) { try scan(session, ScanRequest()) }
    }

    @Test func `a write that was admitted under grants gains nothing from their conversion`() throws {
        var state = AccessState()
        _ = state.apply(
            .addUser("u", isAdministrator: false, passwordHash: "h", grants: [AccessGrant(.read, prefix: [])])
        )
        let control = AccessControl(isDemanded: true)
        control.update(state)
        let session = ClientSession(service, control, checksCommands: true)
        session.begin(as: control.principal("u"))
        #expect(!session.isLocked)
        try state.set("u -del")
        control.update(state)
        #expect(allows(session, "k") { $0.get($1, tag: 0) })
        #expect(!allows(session, "k") { $0.put($1, $1, tag: 0) })
    }

    @Test func `a removed user does not become an anonymous client of an open cluster`() throws {
        let session = try session("+get ~a")
        control.update(AccessState())
        #expect(session.isLocked && !ClientSession(service, control).isLocked)
    }
}

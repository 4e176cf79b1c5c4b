import KVAccess
import KVBase
import KVEtcd
import KVRequests
import KVService
import NIOHPACK
import SwiftProtobuf
import Synchronization
import Testing

@testable import KVEtcdServer

/// The records of group 0 and a clock, shared by several nodes.
private final class Records: ClusterService {
    let now = Mutex<UInt64>(0)
    let isDown = Mutex(false)
    let writeCount = Mutex(0)
    private let stored = Mutex(["etcd-token-key": [UInt8](repeating: 1, count: 32)])
    private let observers = Mutex<[(name: String, notify: @Sendable ([UInt8]) -> Void)]>([])

    func wait(minutes: UInt64) { now.withLock { $0 += 60 * minutes } }

    func observe(record name: String, _ observer: @escaping @Sendable ([UInt8]) -> Void) {
        observers.withLock { $0.append((name, observer)) }
        observer(stored.withLock { $0[name] ?? [] })
    }

    func change(
        record name: String,
        _ edit: @escaping @Sendable ([UInt8]) throws -> [UInt8],
        completion: @escaping @Sendable (ServiceError?) -> Void
    ) {
        guard !isDown.withLock({ $0 }), let bytes = try? edit(stored.withLock { $0[name] ?? [] }) else {
            return completion(ServiceError(.noLeader, "no leader"))
        }
        stored.withLock { $0[name] = bytes }
        writeCount.withLock { $0 += 1 }
        for observer in observers.withLock({ $0 }) where observer.name == name { observer.notify(bytes) }
        completion(nil)
    }

    func serve(_ service: String, with handler: @escaping Handler) {}
    func call(_ service: String, on node: NodeID, _ question: [UInt8], completion: @escaping Completion) {}
    func callAll(
        _ service: String,
        _ question: [UInt8],
        completion: @escaping @Sendable ([NodeID: Result<[UInt8], ServiceError>]) -> Void
    ) {}
}

extension EtcdBench {
    fileprivate func setRules(_ rules: String) throws {
        change(
            .setUsers([try UserEdit.parse("system:app", text: bytes(rules), CommandCatalog())], isLoginDemanded: true)
        )
    }

    fileprivate func logIn(_ password: String = "one") throws -> String {
        let answers = try call("auth/authenticate", "name: 'system:app' password: '\(password)'").read().messages
        return try Etcdserverpb_AuthenticateResponse(#require(answers.first)).token
    }

    fileprivate func accepts(_ token: String) throws -> Bool {
        try call("maintenance/status", "", metadata: ["token": token]).status == "0"
    }
}

struct LoginTokenTests {
    private let records = Records()

    private func startNode() throws -> EtcdBench {
        let bench = EtcdBench(needsLogin: true, tokens: LoginTokens(records) { records.now.withLock { $0 } })
        try bench.setRules("on >one >two ~* &* +@all")
        return bench
    }

    @Test func `a token and its streams end with their own password only`() throws {
        let node = try startNode()
        let (first, second) = (try node.logIn("one"), try node.logIn("two"))
        let watch = try node.call("watch", "create_request { key: 'a' }", metadata: ["token": first])
        try node.setRules("<one >three")
        #expect(try [first, second].map(node.accepts) == [false, true])
        try node.keyspace.deliver(Etcdserverpb_WatchResponse())
        #expect(try watch.status == "16 etcdserver: invalid auth token")
    }

    @Test func `use on one node extends a token on all nodes, with one write an hour`() throws {
        let (node, other) = (try startNode(), try startNode())
        let (used, unused) = (try node.logIn("one"), try node.logIn("two"))
        for _ in 0..<150 {
            records.wait(minutes: 20)
            #expect(try node.accepts(used))
        }
        #expect(records.writeCount.withLock { $0 } == 50)
        for node in [other, try startNode()] { #expect(try [used, unused].map(node.accepts) == [true, false]) }
        records.wait(minutes: 24 * 60)
        #expect(try !node.accepts(used))
    }

    @Test func `an extension that could not be shared is shared later`() throws {
        let node = try startNode()
        let token = try node.logIn()
        records.isDown.withLock { $0 = true }
        records.wait(minutes: 23 * 60)
        #expect(try node.accepts(token))
        records.isDown.withLock { $0 = false }
        records.wait(minutes: 2 * 60)
        node.server.tokens.lifetimes.tick()
        #expect(try startNode().accepts(token))
    }

    @Test(arguments: [true, false]) func `a silent watch keeps its token in use while it is open`(isOpen: Bool) throws {
        let node = try startNode()
        let token = try node.logIn()
        let watch = try node.call("watch", "create_request { key: 'a' }", metadata: ["token": token])
        if !isOpen { _ = try watch.channel.finish() }
        for _ in 0..<30 {
            records.wait(minutes: 60)
            node.server.tokens.lifetimes.tick()
        }
        #expect(try node.accepts(token) == isOpen)
        withExtendedLifetime(watch) {}
    }

    @Test func `a token whose signature covers no password is refused`() throws {
        let (node, token) = (try startNode(), "system:app:1:86400:Zq49c8UkKSHLwN5mrBvk1rHjb00bKN7CO832O02OzEE")
        #expect(try node.logIn().hasPrefix("system:app:1:86400:"))
        #expect(try !node.accepts(token))
    }

    @Test func `a token is invalid if it is changed or from another cluster`() throws {
        let node = try startNode()
        let token = try node.logIn()
        for forged in ["x" + token, String(token.dropLast()), "system:app:1:86400:", ":::"] {
            #expect(try !node.accepts(forged))
        }
        #expect(LoginTokens(nil).verify(token, passwords: node.server.authenticator.control.loginPasswords) == nil)
    }

    @Test func `the extensions are bounded, and keep the latest`() {
        var table = TokenExtensions()
        let (last, start) = (UInt64(TokenExtensions.countMax), UInt64(1) << 32)
        for id in 0...last { table.extend(id, to: start + id) }
        let record = table.encoded
        #expect(table.end(of: 0) == 0 && record.count <= 64 << 10)
        #expect(TokenExtensions(decoding: record).end(of: last) == start + last)
    }

    @Test func `a record is read up to its damaged rest`() {
        let entry: [UInt8] = [7, 0, 0, 0, 0, 0, 0, 0, 0x80, 1]
        let table = TokenExtensions(decoding: entry + [1, 2])
        #expect(table.end(of: 7) == 128 && table.encoded == entry)
    }
}

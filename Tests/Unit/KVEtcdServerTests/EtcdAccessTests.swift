import KVAccess
import KVEtcd
import KVService
import NIOHPACK
import SwiftProtobuf
import Synchronization
import Testing

@testable import KVEtcdServer

struct EtcdAccessTests {
    private static let denied = "7 etcdserver: permission denied"

    private func makeBench(certificate: String? = "app", tokens: LoginTokens = LoginTokens(nil)) -> EtcdBench {
        let bench = EtcdBench(needsLogin: true, tokens: tokens) { $0.certifiedName = { _ in certificate } }
        let grants = [AccessGrant(.all, prefix: bytes("etcd:0:a/")), AccessGrant(.write, prefix: bytes("etcd:0:w"))]
        bench.change(.addUser("app", isAdministrator: false, passwordHash: "password", grants: grants))
        return bench
    }

    @Test(arguments: [
        ("kv/range", "key: 'a/x' range_end: 'a0'", true), ("kv/range", "key: 'a/' range_end: 'a00'", false),
        ("kv/range", #"key: 'a/' range_end: '\0'"#, false), ("kv/put", "key: 'w'", true),
        ("kv/put", "key: 'w' prev_kv: true", false), ("kv/deleterange", "key: 'w' prev_kv: true", false),
        ("kv/txn", "compare { key: 'w' }", false), ("kv/txn", "compare { key: 'a/' }", true),
        ("kv/txn", "failure { request_txn { failure { request_put { key: 'b' } } } }", false),
        ("kv/compaction", "", false), ("lease/leases", "", false), ("lease/grant", "", true),
        ("lock/lock", "name: 'b'", false), ("lock/unlock", "key: 'b'", false), ("election/observe", "name: 'w'", false),
    ]) func `grants cover every key that a request names`(_ path: String, _ request: String, _ isAllowed: Bool) throws {
        let bench = makeBench()
        #expect(try bench.call(path, request).status == (isAllowed ? nil : Self.denied))
        #expect(bench.keyspace.commands.count == (isAllowed ? 1 : 0))
    }

    @Test(arguments: [true, false]) func `a grant for all keys counts unless grants must be explicit`(
        isExplicit: Bool
    ) throws {
        let bench = EtcdBench(needsLogin: true) {
            $0.certifiedName = { _ in "app" }
            $0.access.needsExplicitGrant = isExplicit
        }
        let grants = [AccessGrant(.all, prefix: []), AccessGrant(.read, prefix: bytes("etcd:0:a"))]
        bench.change(.addUser("app", isAdministrator: false, passwordHash: "", grants: grants))
        #expect(try bench.call("kv/range", "key: 'a'").status == nil)
        for (path, request) in [("kv/range", "key: 'b'"), ("kv/put", "key: 'a'"), ("lease/revoke", "ID: 4")] {
            #expect(try bench.call(path, request).status == (isExplicit ? Self.lacking("rw") : nil))
        }
    }

    private static func lacking(_ permissions: String) -> String {
        "\(denied): user 'app' lacks the grant \(permissions):etcd:0:, and a right to all keys does not cover etcd's;"
            + " see 'kvctl user grant'"
    }

    @Test(arguments: [
        ("kv/range", "key: 'a'"), ("kv/txn", "compare { key: 'a' }"), ("lease/grant", ""), ("lease/leases", ""),
        ("lease/keepalive", "ID: 4"), ("lock/lock", "name: 'a'"), ("election/observe", "name: 'a'"),
        ("election/leader", "name: 'a'"), ("watch", "create_request { key: 'a' }"),
    ]) func `a Redis user is told its missing grant, and named in an alarm`(_ path: String, _ request: String) throws {
        let bench = EtcdBench(needsLogin: true) { $0.certifiedName = { _ in "app" } }
        let writes = ["set", "del"].map { CommandCatalog.Entry($0, categories: ["write"]) }
        let catalog = CommandCatalog(["get", "scan"].map { .init($0, categories: []) } + writes)
        bench.server.authenticator.control.adopt(catalog)
        let edit = try UserEdit.parse("app", text: bytes("on ~* +get +scan +set +del"), catalog)
        bench.change(.setUsers([edit], isLoginDemanded: false))
        let status = try bench.call(path, request).status
        if path == "watch" {
            let reason = "rpc error: code = PermissionDenied desc = " + Self.lacking("rw").dropFirst(2)
            #expect(bench.keyspace.watchRequests == [.refused(reason: reason)])
        } else {
            #expect(status == Self.lacking("rw"))
        }
        #expect(bench.keyspace.commands.isEmpty)
        #expect(bench.server.missingGrants.tick()?.contains("'kvctl user grant app rw etcd:0:'") == true)
        bench.change(.grant("app", [AccessGrant(.all, prefix: bytes("etcd:0:"))]))
        #expect(bench.server.missingGrants.tick() == nil)
        #expect(try bench.call(path, request).status == nil)
    }

    @Test func `the alarm is only about access that a right to all keys gave, and ends by itself`() throws {
        let bench = EtcdBench(needsLogin: true) { $0.certifiedName = { _ in "app" } }
        bench.change(.addUser("app", isAdministrator: false, passwordHash: "", grants: [.init(.read, prefix: [])]))
        #expect(try bench.call("kv/put", "key: 'a'").status == Self.denied)
        #expect(bench.server.missingGrants.tick() == nil)
        #expect(try bench.call("kv/range", "key: 'a'").status == Self.lacking("r"))
        for _ in 1..<MissingGrants.rememberedSeconds { #expect(bench.server.missingGrants.tick() != nil) }
        #expect(bench.server.missingGrants.tick() == nil)
    }

    @Test func `the prefix of a range is a prefix of all its keys`() {
        let letters: [[UInt8]] = [[0], [1], [254], [255]]
        let keys = letters + letters.flatMap { first in letters.map { first + $0 } }
        for range in keys.flatMap({ key in keys.map { EtcdKeyRange(key, end: $0) } }) {
            let prefix = KeyRights.coveringPrefix(of: range)
            #expect(keys.allSatisfy { !range.contains($0) || $0.starts(with: prefix) }, "\(range)")
        }
    }

    @Test func `a pattern for one key does not allow the range under it`() throws {
        let bench = makeBench(certificate: "ruled")
        let catalog = CommandCatalog(["get", "set", "del", "scan"].map { .init($0, categories: []) })
        bench.server.authenticator.control.adopt(catalog)
        let edit = try UserEdit.parse("ruled", text: bytes("on +get +scan ~etcd:0:a ~etcd:0:b*"), catalog)
        bench.change(.setUsers([edit], isLoginDemanded: false))
        #expect(try bench.call("kv/range", "key: 'a'").status == nil)
        #expect(try bench.call("kv/range", "key: 'b' range_end: 'c'").status == nil)
        #expect(try bench.call("kv/range", "key: 'a' range_end: 'b'").status == Self.denied)
        #expect(try bench.call("kv/put", "key: 'a'").status == Self.denied)
    }

    @Test(arguments: [
        ("lease/revoke", "ID: 4"), ("lease/keepalive", "ID: 4"), ("lease/timetolive", "ID: 4 keys: true"),
        ("kv/put", "key: 'w' lease: 4"),
    ]) func `a lease with a forbidden key cannot be used`(_ path: String, _ request: String) throws {
        let bench = makeBench()
        let call = try bench.call(path, request)
        try bench.keyspace.answer(Etcdserverpb_LeaseTimeToLiveResponse(textFormatString: "keys: ['a/1', 'b']"))
        #expect(try call.status == Self.denied)
        #expect(bench.keyspace.commands == [.timeToLive(lease: 4, withKeys: true)])
    }

    @Test(arguments: [true, false]) func `a revoked grant ends the stream that still watches its keys`(
        _ isCancelled: Bool
    ) throws {
        let bench = makeBench()
        let call = try bench.call("watch", "create_request { key: 'b' }", "create_request { key: 'a/' }")
        let reason = "rpc error: code = PermissionDenied desc = etcdserver: permission denied"
        #expect(bench.keyspace.watchRequests.first == .refused(reason: reason))
        for text in ["watch_id: -1 created: true canceled: true", "created: true", "canceled: \(isCancelled)"] {
            try bench.keyspace.deliver(Etcdserverpb_WatchResponse(textFormatString: text))
        }
        call.channel.embeddedEventLoop.run()
        bench.change(.revoke("app", prefixes: [bytes("etcd:0:a/")]))
        try bench.keyspace.deliver(Etcdserverpb_WatchResponse())
        let (messages, status) = try call.read()
        #expect((messages.count, status) == (isCancelled ? (4, nil) : (3, Self.denied)))
    }

    @Test func `a login's token works until the password changes`() throws {
        let bench = makeBench(certificate: nil)
        func status(_ token: String) throws -> String? {
            try bench.call("maintenance/status", "", metadata: ["token": token]).status
        }
        #expect(try bench.call("auth/authenticate", "name: 'app' password: 'wrong'").status?.hasPrefix("3 ") == true)
        let answers = try bench.call("auth/authenticate", "name: 'app' password: 'password'").read().messages
        let token = try Etcdserverpb_AuthenticateResponse(#require(answers.first)).token
        #expect(try status(token) == "0")
        #expect(try status("") == "3 etcdserver: user name is empty")
        bench.change(.setPassword("app", hash: "another"))
        #expect(try status(token) == "16 etcdserver: invalid auth token")
        #expect(try makeBench(certificate: "stranger").call("maintenance/status", "").status == Self.denied)
    }

    @Test func `an expired token is refused, and a watch learns that from its creation`() throws {
        let now = Mutex<UInt64>(0)
        let bench = makeBench(tokens: LoginTokens(nil) { now.withLock { $0 } })
        let answers = try bench.call("auth/authenticate", "name: 'app' password: 'password'").read().messages
        let login: HPACKHeaders = ["token": try Etcdserverpb_AuthenticateResponse(#require(answers.first)).token]
        now.withLock { $0 = TokenLifetimes.idleSeconds }
        for path in ["maintenance/status", "kv/range", "lease/keepalive", "election/observe"] {
            #expect(try bench.call(path, "", metadata: login).status == "16 etcdserver: invalid auth token")
        }
        let call = try bench.call("watch", "create_request { key: 'a/' }", metadata: login)
        let reason = "rpc error: code = Unauthenticated desc = etcdserver: invalid auth token"
        #expect(bench.keyspace.watchRequests == [.refused(reason: reason)] && bench.keyspace.commands.isEmpty)
        try bench.keyspace.deliver(Etcdserverpb_WatchResponse(textFormatString: "created: true canceled: true"))
        let (messages, status) = try call.read()
        #expect(messages.count == 1 && status == nil)
    }

    @Test func `the certificate of a user that is turned off is refused`() throws {
        let bench = makeBench()
        let edit = try UserEdit.parse("app", text: bytes("off"), CommandCatalog())
        bench.change(.setUsers([edit], isLoginDemanded: false))
        #expect(try bench.call("maintenance/status", "").status == Self.denied)
    }
}

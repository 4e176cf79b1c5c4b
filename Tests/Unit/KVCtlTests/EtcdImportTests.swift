import ArgumentParser
import KVEtcd
import Testing

@testable import kvctl

/// Plays both sides of an import: an etcd with the keys `a` and `b`, and the keyspace.
private actor Stage {
    private(set) var steps: [EtcdImportStep] = []
    private(set) var loginCount = 0
    /// The answers that precede the first page.
    private var faults: [(status: Int, message: String)]
    /// The source's revision after the import has begun at revision 9.
    private let laterRevision: Int

    init(faults: [(status: Int, message: String)] = [], laterRevision: Int = 9) {
        (self.faults, self.laterRevision) = (faults, laterRevision)
    }

    func run(force: Bool = false, passwords: [String] = ["secret"]) async throws -> EtcdImport.Summary? {
        let logins = passwords.map { (name: "root", password: $0) }
        let source = EtcdSource(logins: logins, patience: .seconds(3_600)) { path, body, token in
            let (status, text) = await self.answer(path, String(decoding: body, as: UTF8.self), token)
            return (status, Array(text.utf8))
        }
        let job = EtcdImport(source, acceptsChanges: force) { await self.take($0) }
        try await job.run()
        return await job.summary
    }

    private func take(_ step: EtcdImportStep) -> Int64 {
        steps.append(step)
        return 100
    }

    private func answer(_ path: String, _ request: String, _ token: String?) -> (Int, String) {
        let header = #""header":{"revision":"\#(steps.isEmpty ? 9 : laterRevision)"}"#
        let numbers = #""create_revision":"2","mod_revision":"5","version":"3""#
        switch path {
        case "/v3/auth/authenticate":
            loginCount += 1
            guard request.contains(#""password":"secret""#) else {
                return (400, #"{"message":"etcdserver: authentication failed, invalid user ID or password"}"#)
            }
            return (200, #"{"token":"t\#(loginCount)"}"#)
        case _ where token != "t\(loginCount)": return (403, "{}")
        case "/v3/lease/leases": return (200, #"{"leases":[{"ID":"7"},{"ID":"8"}]}"#)
        case "/v3/lease/timetolive":
            return (200, request == #"{"ID":"7"}"# ? #"{"TTL":"3","grantedTTL":"60"}"# : #"{"TTL":"-1"}"#)
        case _ where request.contains(#""count_only":true"#): return (200, #"{\#(header),"count":"2"}"#)
        case _ where !request.contains(#""revision":9"#): return (400, "{}")
        case _ where !faults.isEmpty:
            let fault = faults.removeFirst()
            return (fault.status, #"{"message":"\#(fault.message)"}"#)
        case _ where request.contains(#""key":"YQA=""#):
            return (200, #"{\#(header),"kvs":[{"key":"Yg==",\#(numbers),"lease":"8"}]}"#)
        default:
            return (200, #"{\#(header),"more":true,"kvs":[{"key":"YQ==","value":"/w==",\#(numbers),"lease":"7"}]}"#)
        }
    }
}

struct EtcdImportTests {
    private static func key(_ put: EtcdPut) -> EtcdImportStep.Key {
        .init(put, createRevision: 2, modRevision: 5, version: 3)
    }

    private static let steps: [EtcdImportStep] = [
        .begin, .add(leases: [.init(id: 7, seconds: 60)], keys: []),
        .add(leases: [], keys: [key(EtcdPut([0x61], [0xff], lease: 7))]),
        .add(leases: [.init(id: 8, seconds: 2)], keys: [key(EtcdPut([0x62], [], lease: 8))]),
        .finish(sourceRevision: 9, keyCount: 2),
    ]

    @Test func `keys keep their revisions and leases, and an ended lease gets the shortest time`() async throws {
        let stage = Stage()
        #expect(try await stage.run() == .init(keys: 2, leases: 2, bytes: 3, sourceRevision: 9, revision: 100))
        #expect(await stage.steps == Self.steps)
    }

    @Test func `a lost leader, an expired token and an oversized page are overcome`() async throws {
        let stage = Stage(faults: [(503, "no leader"), (401, "invalid auth token"), (429, "message larger than max")])
        _ = try await stage.run()
        #expect(await stage.steps == Self.steps)
        #expect(await stage.loginCount == 2)
    }

    @Test func `each meaning of a password file is tried once`() async throws {
        #expect(try await Stage().run(passwords: ["root:secret", "secret"])?.keys == 2)
        let stage = Stage()
        let failure = await #expect(throws: CtlFailure.self) { try await stage.run(passwords: ["root:bad", "bad"]) }
        #expect(failure?.code == "not_authorised")
        #expect(await stage.loginCount == 2)
    }

    @Test func `a changed source is imported only with --force`() async throws {
        let stage = Stage(laterRevision: 10)
        let failure = await #expect(throws: CtlFailure.self) { try await stage.run() }
        #expect(failure?.code == "source_changed")
        #expect(await stage.steps == Array(Self.steps.prefix(2)))
        #expect(try await Stage(laterRevision: 10).run(force: true)?.sourceChanged == true)
    }

    @Test func `a compacted revision is not retried`() async {
        let stage = Stage(faults: [(400, "required revision has been compacted")])
        let failure = await #expect(throws: CtlFailure.self) { try await stage.run(force: true) }
        #expect(failure?.message.contains("stop the source's writers and its compaction") == true)
    }

    @Test(arguments: [
        "", "--from a:1 --cancel", "--from a:1,b:1", "--from http://u:p@a:1", "--from redis://a:1", "--from a:1/v3",
        "--from http://a:1 --from-ca f", "--from a:1 --from-user u", "--from a:1 --from-key f",
        "f --from a:1", "f --cancel", "f --from-ca f", "http://a:1",
    ]) func `contradictory options are refused`(words: String) {
        #expect(throws: (any Error).self) { try EtcdImportCommand.parse(words.split(separator: " ").map(String.init)) }
    }
}

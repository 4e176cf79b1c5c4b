import KVBackup
import KVBase
import KVClient
import KVController
import KVRedisFormat
import Testing

@testable import kvctl

struct UndoTests {
    /// 2026-03-01T12:00:00Z.
    private static let noonMs: UInt64 = 1_772_366_400_000
    private var ledger = UndoLedger(request: ["a"], cluster: "one", id: "id", timeMs: 1)

    @Test(arguments: [
        "2026-03-01T12:00:00Z", "2026-03-01 12:00:00.000z", " 2026-03-01 12:00 UTC", "2026-03-01T13:00+01:00",
        "2026-03-01 07:00:00 -0500", "time:1772366400000", "90m", "1h30m", "1 hour 30 minutes ago", "5400s ago",
    ])
    func `a time can be written in many ways`(text: String) throws {
        #expect(try UndoTime(parsing: text).resolved(nowMs: Self.noonMs + 5_400_000) == Self.noonMs)
    }

    @Test(arguments: ["", "1234", "2026-03-01T12:00:00", "2026-03-01", "12:00", "10 months", "0m", "ago", "1.5h"])
    func `a time without a zone or a unit is refused`(text: String) {
        #expect(throws: (any Error).self) { try UndoTime(parsing: text) }
    }

    @Test func `a time in the future is refused, and the cluster's time is named`() {
        let error = #expect(throws: CtlFailure.self) {
            try UndoTime.at(Self.noonMs + 5_000).resolved(nowMs: Self.noonMs)
        }
        #expect(error?.message.contains("the cluster's time is 2026-03-01T12:00:00.000Z") == true)
    }

    @Test(arguments: [
        "", "--at 1m --before-flush time:1", "--before-flush 1m", "--at 1m --database 16", "--at 1m --into-database 1",
        "--at 1m --prefix a --key a", "--at 1m --which-flush first",
    ])
    func `contradicting options are refused`(line: String) {
        #expect(throws: (any Error).self) {
            try KVCtl.command(for: ("undo " + line).split(separator: " ").map(String.init))
        }
    }

    @Test mutating func `only the batch after the saved position is in doubt`() {
        #expect(ledger.start(of: 3) == .init(after: nil, doubtfulCount: 0))
        let mustSave = [ledger.begin(3), ledger.begin(3)]
        #expect(mustSave == [true, false])
        #expect(ledger.start(of: 3) == .init(after: nil, doubtfulCount: 4_096))
        ledger.finishBatch(in: 3, through: [], .init(restored: 2, existing: 1), listBytes: 9)
        ledger.finishBatch(in: 3, through: [7], .init(restored: 1, expired: 4), listBytes: 9)
        #expect(
            ledger.start(of: 3) == .init(after: [7], doubtfulCount: 4_096) && ledger.start(of: 4).doubtfulCount == 0
        )
        ledger.finish(3)
        #expect(ledger.finishedShards == [3] && ledger.counts == .init(restored: 3, existing: 1, expired: 4))
    }

    @Test mutating func `an undo that has written keys is resumed only by the same command at the same cluster`() {
        #expect(ledger.succession(by: ["b"], into: "one") == .replace)
        _ = ledger.begin(0)
        #expect(
            ledger.succession(by: ["a"], into: "one") == .resume && ledger.succession(by: ["a"], into: nil) == .resume
        )
        #expect(
            ledger.succession(by: ["b"], into: "one") == .refuse && ledger.succession(by: ["a"], into: "two") == .refuse
        )
    }

    @Test func `another cluster's backups are foreign, unless this cluster was recovered from it`() {
        let (old, other) = (ClusterID(high: 1, low: 2), ClusterID(high: 3, low: 4))
        func origin(_ target: ClusterID?, isScheduled: Bool = false) -> BackupOrigin {
            BackupOrigin(backups: old.description, target: target?.description, isScheduled: isScheduled)
        }
        #expect([origin(old), origin(nil), origin(other)] == [.own, .unknown, .foreign])
        let child = old.successor(random: 5)
        #expect([origin(child), origin(child.successor(random: 7))] == [.predecessor, .predecessor])
        #expect(origin(other.successor(random: 5)) == .foreign)
        #expect(origin(other, isScheduled: true) == .possiblePredecessor)
    }

    @Test func `an undo waits for the log only while the newest span can grow`() {
        let spans = [BackupScheduleStatus.Span(from: "2026-03-01T11:00:00.000Z", until: "2026-03-01T12:00:00.000Z")]
        let growing = UploadReach(spans: spans, gaps: [.init(from: "", until: spans[0].from, reason: "")])
        #expect(growing.isWorthWaiting(for: Self.noonMs + 1) && !growing.isWorthWaiting(for: Self.noonMs))
        let broken = UploadReach(spans: spans, gaps: [.init(from: spans[0].until, until: nil, reason: "")])
        #expect(![broken, UploadReach(spans: [], gaps: [])].contains { $0.isWorthWaiting(for: Self.noonMs + 1) })
    }

    @Test(arguments: ["", "queue", "{tag}x", "a{}b}", "open{", "}{"], [0, 15])
    func `a temporary key has the slot and the database of its key`(name: String, number: Int) throws {
        let database = try #require(Database(number))
        let key = database.stored(name.utf8)
        let staged = StagedValue.staged(key, owner: "id-1").name
        #expect(Slot(key: staged) == Slot(key: key) && staged.starts(with: database.stored("kvctl-undo:".utf8)))
    }

    @Test func `every transaction leaves a temporary key with an expiry, or removes it`() {
        let value = UndoValue(key: Array("k".utf8), DumpPayload(.set, [RedisElement([0x61])]), 0, false)
        let staged = StagedValue(value, owner: "id-1", replaces: false)
        func text(_ commands: [[[UInt8]]]) -> String {
            let words = commands.map { $0.map { $0 == staged.name ? "T" : String(decoding: $0, as: UTF8.self) } }
            return words.map { $0.joined(separator: " ") }.joined(separator: "; ")
        }
        #expect(text(staged.adding(value.elements[...], isFirst: true)) == "DEL T; SADD T a; PEXPIRE T 3600000")
        #expect(text(staged.adding(value.elements[...], isFirst: false)) == "EXISTS T; SADD T a; PEXPIRE T 3600000")
        #expect(text(staged.publishing) == "PERSIST T; RENAMENX T k; DEL T")
    }

    @Test func `an undo stops before a cache would evict, also if the cluster's figure lags`() throws {
        let memory = ServerInfo(
            "maxmemory_db1:policy=allkeys-lru,limit=2500,used=0\nmaxmemory_db2:policy=noeviction,limit=1,used=0"
        )
        func value(in number: Int) throws -> UndoValue {
            let payload = DumpPayload(.string, [RedisElement([UInt8](repeating: 0, count: 1_000))])
            return UndoValue(key: try #require(Database(number)).stored([1]), payload, 0, false)
        }
        var (room, cached) = (LimitGuard(mayEvict: false), try value(in: 1))
        #expect(room.obstacle(to: [cached, cached, try value(in: 0)], memory) == nil)
        for _ in 1...2 { room.noteAddition(of: cached) }
        #expect(room.obstacle(to: [cached], memory)?.contains("maxmemory-db1") == true)
        #expect(room.obstacle(to: [try value(in: 0)], memory) == nil)
        room = LimitGuard(mayEvict: true)
        #expect(room.obstacle(to: [cached, cached, cached], memory) == nil)
        #expect(room.obstacle(to: [try value(in: 2)], memory)?.contains("maxmemory-db2") == true)
    }

    @Test func `a stopped undo says why, and how to resume`() {
        let inTransaction = ClientError.rejected(code: "EXECABORT", message: "Transaction discarded because of: OOM x")
        #expect(KeyWriter.refusal(in: inTransaction) == nil)
        let cases: [(any Error, CtlExit, String)] = [
            (inTransaction, .partial, "the cluster is full"),
            (ClientError.unavailable("h:1: DISKFULL the disk is full"), .partial, "the cluster is full"),
            (ClientError.rejected(code: "NOPERM", message: "no"), .notAuthorised, "'kvctl-undo:'"),
            (BackupError(.file, "write x: no space left on the disk"), .error, "--work-dir"),
        ]
        for (error, exit, text) in cases {
            let failure = UndoJob.explained(error, resumesIn: "/work")
            #expect(failure.exit == exit && failure.message.contains(text) && failure.message.contains("to resume"))
        }
    }
}

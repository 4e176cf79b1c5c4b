import KVClient
import Testing

@testable import kvctl

@Suite struct `advice after a mistake` {
    private func usage(_ line: String) throws -> String {
        let words = line.split(separator: " ").map(String.init)
        let error = try #require(throws: (any Error).self) { _ = try KVCtl.command(for: words) }
        return KVCtl.usageMessage(for: error, in: words)
    }

    @Test(arguments: ["snapshot schedule backups --keep 14", "hot --window 60", "put a b --ttl 5"])
    func `names the units of a duration`(_ line: String) throws {
        #expect(try usage(line).contains(">': expected a whole number above 0 with one of the units ms, s,"))
    }

    @Test(arguments: ["2026-03-01T13:00:00+01:00", "2026-02-28T23:30:00-12:30", "2026-03-01T12:00:00-00:00"])
    func `is not needed for a time with an offset`(_ time: String) throws {
        let isNoon = try RestoreRun.end(parsing: time) == RestoreRun.end(parsing: "time:1772366400000")
        #expect(isNoon)
    }

    @Test(arguments: [
        "2026-03-01T12:00:00", "2026-03-01T12:00:00+24:00", "2026-03-01T12:00:00+01:60", "1970-01-01T00:00:00+01:00",
        "2026-02-29T12:00:00Z", "2026-04-31T12:00:00Z", "2026-13-01T12:00:00Z", "2026-00-10T12:00:00Z",
        "2026-03-00T12:00:00Z",
    ])
    func `shows the usage of the command that got an invalid time`(_ time: String) throws {
        let message = try usage("snapshot drill backups --until \(time)")
        #expect(message.contains("is not a point in time") && message.contains("Usage: kvctl snapshot drill"))
    }

    @Test func `suggests the nearest section of the settings`() throws {
        let names = ["logging.level", "raft.heartbeat"]
        try SettingsReport.check(prefix: "logg", among: names)
        try SettingsReport.check(prefix: "loging", among: [])
        let failure = #expect(throws: CtlFailure.self) { try SettingsReport.check(prefix: "loging", among: names) }
        #expect(failure?.exit == .notFound)
        #expect(failure?.message == "no setting starts with 'loging'; nearest: logging")
    }

    @Test func `says that a prefix is not a pattern`() {
        #expect(BigCommand.hint(forUnmatched: "user:*").contains("'*' matches only itself"))
        #expect(BigCommand.hint(forUnmatched: "user:").isEmpty)
    }

    @Test func `joins the login advice without a full stop`() {
        let failure = CtlFailure(ClientError.rejected(code: "NOAUTH", message: "Authentication required."))
        #expect(failure.message.contains("required; log in"))
    }

    @Test func `exits with 8 if a node lacks the key of the destination`() {
        let refusal = "conflict: node 1 cannot use the destination: /b/owner is encrypted; give its key with --key-file"
        #expect(CtlFailure(ClientError.httpStatus(409, message: refusal)).exit == .notAuthorised)
        #expect(CtlFailure(ClientError.httpStatus(409, message: "conflict: /b is taken")).exit == .notFound)
    }
}

import Testing

@testable import KVClient

struct AdminRequestTests {
    private func body<Response>(_ request: AdminRequest<Response>) -> String? {
        request.body.map { String(decoding: $0, as: UTF8.self) }
    }

    @Test func `values and parameters are escaped, and a nil parameter is left out`() {
        let prefix: [UInt8] = [0, 0x61]
        let request = AdminRequest(\.users.grant, "a/b", query: ["permissions": nil, "prefix": prefix])
        #expect(request.method == "PUT" && request.target == "/admin/v1/users/a%2Fb/grants?prefix=%00a")
        #expect(request.body == nil)
        let shard: String? = nil
        #expect(AdminRequest(\.node.compact, query: ["shard": shard]).target == "/admin/v1/compact")
    }

    @Test func `a body has the forms that nodes of every release accept`() {
        let split = AdminRequest(\.shards.split, body: ShardSplitBody(shard: "3", dryRun: true))
        #expect(body(split) == #"{"shard":"3","dryRun":"true"}"#)
        #expect(body(AdminRequest(\.members.stop, body: StopBody(force: true))) == #"{"force":true}"#)
        #expect(body(AdminRequest(\.members.stop, body: StopBody(force: false))) == "{}")
        let move = AdminRequest(\.placement.change, body: PlacementBody(.move, "2", "3", "4"))
        #expect(body(move) == #"{"change":"move","group":"2","from":"3","to":"4"}"#)
        let schedule = AdminRequest(\.backups.schedule, body: BackupSchedule(destination: "/b"))
        #expect(body(schedule)?.hasPrefix(#"{"destination":"/b","intervalSeconds":"86400","#) == true)
        #expect(body(AdminRequest(\.users.setPassword, "a", body: Array("secret".utf8))) == "secret")
    }

    @Test func `a wrapped response is read from its field, whatever other fields there are`() throws {
        let answer = Array(#"{"level":"info","later":1}"#.utf8)
        #expect(try AdminRequest(\.node.logLevel).response(in: answer) { .protocolViolation("\($0)") } == "info")
    }
}

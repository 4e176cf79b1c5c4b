import KVAdminModel
import Testing

@testable import KVAdminHTTP

struct AuditSentenceTests {
    private func text(_ action: String, _ more: [String: String?] = [:]) -> String? {
        let fields: [String: String?] = ["user": "root", "address": "10.0.0.1", "status": "200", "action": action]
        return AuditSentence.text(for: fields.merging(more) { $1 }.compactMapValues(\.self), on: "2")
    }

    @Test(arguments: [
        ("PUT /admin/v1/users/app", "", "added the user app"),
        ("PUT /admin/v1/users/app/password", "", "changed the password of the user app"),
        (
            "PUT /admin/v1/users/app/grants?permissions=rw&prefix=a%3A", "",
            #"granted the user app rw on the prefix "a:""#
        ),
        ("POST /admin/v1/members", "id=4 role=voter peer=h:1", "added node 4"),
        ("DELETE /admin/v1/members/4", "", "removed node 4"),
        ("POST /admin/v1/placement", "change=drain node=3", "asked to drain node 3"),
        ("POST /admin/v1/zones/standby", "zones=dr", "gave the standby role to zone dr"),
        ("POST /admin/v1/zones/switch", "zones=a,b", "asked to switch the main site to zones a, b"),
        ("POST /admin/v1/zones/preference", "zones=", "allowed leaders in every zone"),
        ("POST /admin/v1/stop", "", "stopped node 2"),
        ("PUT /admin/v1/config?name=logging.level&value=debug", "", "set logging.level to debug on node 2"),
        ("PUT /admin/v1/users/app?admin", "", "added the administrator app"),
        ("PUT /admin/v1/users/app/admin?is=0", "", "revoked the administrator role of the user app"),
        ("POST /admin/v1/members/2/replace", "by=6 peer=h id=9", "replaced node 2 with node 6"),
        ("POST /admin/v1/shards/splits", "shard=3 cut=100", "asked to split shard 3"),
        ("POST /admin/v1/etcd/import", "step=begin", "began an import into etcd keyspace 0"),
        ("POST /admin/v1/future?secret=1", "", "sent POST /admin/v1/future"),
    ])
    func `a change says who did what`(action: String, subject: String, expected: String) {
        #expect(text(action, ["subject": subject]) == "User root \(expected).")
    }

    @Test func `every operation but a read has a sentence`() {
        #expect(AdminOperations.all.filter { ($0.sentence == nil) != ($0.method == .get) }.map(\.path) == [])
    }

    @Test func `a Redis command is quoted, and a client without a login is named by its address`() {
        let fields: [String: String?] = ["status": nil, "user": "default", "subject": "database 3"]
        #expect(text("FLUSHDB", fields) == "A client at 10.0.0.1 sent FLUSHDB database 3.")
    }

    @Test func `refusals, dry runs, forwarded requests and backups are not changes`() {
        let others: [[String: String?]] = [["status": "403"], ["dry_run": "true"], ["forwarded_to": "1"]]
        for fields in others { #expect(text("POST /admin/v1/stop", fields) == nil) }
        #expect(text("POST /admin/v1/snapshots") == nil)
    }
}

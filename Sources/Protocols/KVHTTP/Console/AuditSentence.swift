import KVTelemetry

/// Describes an audit line as a sentence for the console's list of events.
///
/// A sentence has only what the audit line has, and therefore no password or token.
package enum AuditSentence {
    /// Returns the sentence for an audit line; nil for a refusal, a dry run or the reading of a backup.
    ///
    /// A forwarded request is audited on two nodes. Only the node that ran the request returns a sentence.
    package static func text(for fields: [String: String], on node: String) -> String? {
        guard let action = fields[LogKey.action.rawValue], fields["dry_run"] == nil, fields["forwarded_to"] == nil,
            fields["status"]?.hasPrefix("2") != false
        else { return nil }
        let (user, subject) = (fields[LogKey.user.rawValue] ?? "default", fields[LogKey.subject.rawValue] ?? "")
        guard let address = fields[LogKey.address.rawValue] else {
            return action == "recover" ? "The administrator \(subject) was set from auth.recovery_file." : nil
        }
        let who = user == "default" ? "A client at \(address)" : "User \(user)"
        // Only HTTP lines have a status. The line of a Redis command is written before the command's outcome is known.
        guard fields["status"] != nil else { return "\(who) sent \(action)\(subject.isEmpty ? "" : " \(subject)")." }
        let words = action.split(separator: " ", maxSplits: 1)
        guard words.count == 2, let target = try? Target(String(words[1])) else { return "\(who) made a change." }
        return AdminChange(method: String(words[0]), target: target, subject: subject, node: node).text
            .map { "\(who) \($0)." }
    }
}

/// A successful request under `/admin/v1`.
private struct AdminChange {
    let method: String
    let target: Target
    /// The audited fields of the body, as `name=value` with spaces between them.
    let subject: String
    let node: String

    private var path: [String] { target.path.split(separator: "/").dropFirst(2).map(String.init) }

    private func field(_ name: String) -> String? {
        subject.split(separator: " ").first { $0.hasPrefix(name + "=") }.map { String($0.dropFirst(name.count + 1)) }
    }

    private func parameter(_ name: String) -> String { target.text(name) ?? "" }

    private func isOn(_ name: String) -> Bool { (try? target.flag(name)) == true }

    var text: String? {
        if path.first == "snapshots" { return nil }
        if path.first == "etcd" { return etcdImport }
        // An unknown route's query is left out, because it has not been checked for secrets.
        return user ?? member ?? placement ?? setting
            ?? "sent \(method) \(target.path)\(subject.isEmpty ? "" : " with \(subject)")"
    }

    private var user: String? {
        guard path.first == "users" else { return nil }
        guard path.count > 1 else { return "imported users" }
        let name = "the user \(path[1])"
        return switch (method, path.dropFirst(2).first) {
        case ("PUT", nil): isOn("admin") ? "added the administrator \(path[1])" : "added \(name)"
        case ("DELETE", nil): "removed \(name)"
        case (_, "password"): "changed the password of \(name)"
        case (_, "admin"): isOn("is") ? "made \(name) an administrator" : "revoked the administrator role of \(name)"
        case ("PUT", "grants"): "granted \(name) \(parameter("permissions")) on the prefix \"\(parameter("prefix"))\""
        case ("DELETE", "grants"): "revoked the grant of \(name) on the prefix \"\(parameter("prefix"))\""
        case (_, "backup"): isOn("is") ? "allowed \(name) to back up" : "revoked the right of \(name) to back up"
        case (_, "rules"): "changed the ACL rules of \(name)"
        case ("POST", "tokens"): "created a token for \(name)"
        case ("DELETE", "tokens"): "revoked a token of \(name)"
        default: nil
        }
    }

    private var member: String? {
        switch (method, path.first, path.dropFirst(2).first) {
        case ("POST", "members", nil): field("id").map { "added node \($0)" }
        case ("DELETE", "members", nil): path.last.map { "removed node \($0)" }
        case (_, "members", "promote"): "promoted node \(path[1])"
        case (_, "members", "replace"): field("by").map { "replaced node \(path[1]) with node \($0)" }
        case (_, "leadership", _):
            "moved leadership from node \(node)" + (field("to").map { " to node \($0)" } ?? "")
        case (_, "stop", _): "stopped node \(node)"
        default: nil
        }
    }

    private var placement: String? {
        let (group, host) = ("group \(field("group") ?? "?")", "node \(field("node") ?? "?")")
        return switch (path.joined(separator: "/"), field("change")) {
        case ("groups", _), ("placement", "addGroup"): "added a group"
        case ("groups/recovery", _): "recovered \(group)"
        case ("shards/moves", "move"): "asked to move shard \(field("shard") ?? "?") to \(group)"
        case ("shards/moves", "join"): "asked to move shards into \(group)"
        case ("shards/moves", "leave"): "asked to move all shards out of \(group)"
        case ("shards/moves", "rebalance"): "asked to rebalance the shards"
        case ("shards/splits", _): "asked to split shard \(field("shard") ?? "?")"
        case ("placement", "on"): "turned placement on" + (field("replicas").map { ", with \($0) replicas" } ?? "")
        case ("placement", "pause"): "paused placement"
        case ("placement", "resume"): "resumed placement"
        case ("placement", "divide"): "allowed groups to be divided"
        case ("placement", "move"):
            "asked to move \(group) from node \(field("from") ?? "?") to node \(field("to") ?? "?")"
        case ("placement", "pin"): "pinned \(group)"
        case ("placement", "unpin"): "unpinned \(group)"
        case ("placement", "removeGroup"): "removed \(group)"
        case ("placement", "drain"): "asked to drain \(host)"
        case ("placement", "cancelDrain"): "cancelled the draining of \(host)"
        default: nil
        }
    }

    private var etcdImport: String? {
        let keyspace = "etcd keyspace \(target.text("keyspace") ?? "0")"
        return switch field("step") {
        case "begin": "began an import into \(keyspace)"
        case "finish": "finished the import into \(keyspace)"
        case "cancel": "cancelled the import into \(keyspace)"
        default: nil
        }
    }

    private var setting: String? {
        let scope = isOn("persist") ? "for the cluster" : "on node \(node)"
        return switch (method, path.joined(separator: "/")) {
        case (_, "auth"): "turned authentication \(isOn("enabled") ? "on" : "off")"
        case ("PUT", "config"): "set \(parameter("name")) to \(parameter("value")) \(scope)"
        case ("DELETE", "config"): "reset \(parameter("name")) \(scope)"
        case ("PUT", "backups/schedule"): "set the backup schedule"
        case ("DELETE", "backups/schedule"): "turned scheduled backups off"
        case ("POST", "backups"): "asked for a backup"
        case (_, "log-level"): "set the log level of node \(node) to \(parameter("level"))"
        case (_, "compact"): "compacted the data of node \(node)"
        case ("PUT", "changes"): "set the retention of the change stream"
        case ("DELETE", "changes"): "turned the change stream off"
        default: nil
        }
    }
}

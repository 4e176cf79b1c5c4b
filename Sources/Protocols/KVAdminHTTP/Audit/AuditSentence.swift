import KVAdminModel
import KVHTTP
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
        return change(words[0], target, subject: subject, on: node).map { "\(who) \($0)." }
    }

    /// Describes a successful request; `subject` has fields of the body as `name=value`, with spaces between them.
    private static func change(_ method: Substring, _ target: Target, subject: String, on node: String) -> String? {
        guard let path = AdminPath(target.path), let row = path.row(for: method), let sentence = row.sentence else {
            // An unknown route's query is left out, because it has not been checked for secrets.
            return "sent \(method) \(target.path)\(subject.isEmpty ? "" : " with \(subject)")"
        }
        var values = path.values(of: row)
        for name in row.parameters { values[name] = values[name] ?? target.text(name) }
        for field in subject.split(separator: " ") {
            let name = String(field.prefix { $0 != "=" })
            values[name] = values[name] ?? String(field.dropFirst(name.count + 1))
        }
        return sentence(AuditedRequest(node: node, values: values))
    }
}

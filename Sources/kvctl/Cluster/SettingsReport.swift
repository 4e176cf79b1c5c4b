import KVBase
import KVClient
import KVConfiguration

/// Some of the settings of several nodes.
struct SettingsReport {
    let answers: [NodeAnswer<[NodeSetting]>]

    init(_ all: [NodeAnswer<[NodeSetting]>], named isWanted: (String) -> Bool) {
        answers = all.map { answer in answer.map { $0.filter { isWanted($0.name) } } }
    }

    /// Reads one setting of all members, and waits briefly for those that have not adopted the stored value yet.
    init(of name: String, _ client: KVClient, whenStoredIs stored: String?) async throws {
        let deadline = ContinuousClock.now + .seconds(2)
        self.init(await client.settingsOfMembers()) { $0 == name }
        while ContinuousClock.now < deadline,
            settings.contains(where: { $0.stored != stored || $0.origin == Origin.live.description })
        {
            try await Task.sleep(for: .milliseconds(50))
            self = SettingsReport(await client.settingsOfMembers()) { $0 == name }
        }
    }

    var settings: [NodeSetting] { answers.flatMap { $0.value ?? [] } }

    /// One line for each setting that has several values, except those that belong to one host.
    var differences: [String] {
        var nodes: [String: [String: [String]]] = [:]
        for answer in answers {
            for setting in answer.value ?? [] where !Self.belongsToHost(setting.name) {
                nodes[setting.name, default: [:]][setting.value ?? "-", default: []].append("\(answer.endpoint)")
            }
        }
        return nodes.filter { $0.value.count > 1 }.ordered { $0.key < $1.key }.map { name, byValue in
            let values = byValue.ordered { $0.key < $1.key }.map { "\($0.key) on \($0.value.joined(separator: ", "))" }
            return "\(name): " + values.joined(separator: "; ")
        }
    }

    /// Prints each node's value and its source; the exit code is `partial` if there is `trouble`.
    func show(trouble: String? = nil) throws {
        try showAnswers(answers, trouble: trouble.map { CtlFailure(.partial, "unhealthy", $0) }) { endpoint, settings in
            settings.map { setting in
                "\(endpoint): \(setting.name) is \(setting.value ?? "-") (\(setting.origin))"
                    + (setting.objection.map { "; \($0)\n" } ?? "\n")
            }.joined()
        } footer: {
            if let trouble { write("kvctl: \(trouble)\n", to: .standardError) }
        }
    }

    /// Throws if no reported setting in `names` starts with `prefix`, unless no node answered.
    static func check(prefix: String, among names: [String]) throws(CtlFailure) {
        guard !names.isEmpty, !names.contains(where: { $0.hasPrefix(prefix) }) else { return }
        let sections = names.flatMap { name in name.indices.filter { name[$0] == "." }.map { String(name[..<$0]) } }
        let advice = nearestName(to: prefix, among: sections + names).map { "nearest: \($0)" }
        throw CtlFailure.notFound(
            "no setting starts with '\(prefix)'; \(advice ?? "'kvctl config show --all' lists all settings")"
        )
    }

    private static func belongsToHost(_ name: String) -> Bool {
        ["node.", "tls."].contains(where: name.hasPrefix)
            || [".listen", ".advertise", "_file"].contains(where: name.hasSuffix)
            || ["cluster.nodes", "cluster.join", "http.host_names", "log.dir", "placement.capacity"].contains(name)
    }
}

extension NodeSetting {
    /// Says that the node does not use the value that the cluster stores; nil if it does, or if none is stored.
    var objection: String? {
        guard let stored, problem != nil || stored != value else { return nil }
        return "the cluster's \(stored) is " + (problem.map { "refused: \($0)" } ?? "overridden")
    }
}

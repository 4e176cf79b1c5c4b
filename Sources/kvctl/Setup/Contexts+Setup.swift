import KVBase
import KVConfiguration
import KVSetup

extension Contexts.Context {
    /// The administrator's context for a set-up.
    init(_ setup: SetupFolder) {
        self.init(
            ca: setup.file(SetupFormat.authorities),
            user: SetupFormat.administratorName,
            passwordFile: setup.file(SetupFormat.password)
        )
        for node in setup.plan.nodes { list(node.host, isMember: true) }
    }

    /// Adds or removes a host's addresses.
    mutating func list(_ host: Host, isMember: Bool) {
        func changed(_ text: String?, _ address: HostPort) -> String? {
            let others = ((try? Session.parse(text ?? "")) ?? []).map { HostPort(host: $0.host, port: $0.port) }
            let all = others.filter { $0 != address } + (isMember ? [address] : [])
            return all.isEmpty ? text : all.map(\.description).joined(separator: ",")
        }
        endpoints = changed(endpoints, host.endpoint(.resp))
        httpEndpoints = changed(httpEndpoints, host.endpoint(.http))
    }
}

extension Contexts {
    /// The contexts that trust the CA file of a set-up, the administrator's first.
    func names(of setup: SetupFolder) -> [String] {
        let names = contexts.filter { $0.value.ca == setup.file(SetupFormat.authorities) }.keys.ordered()
        let isAdministrator = { (name: String) in contexts[name]?.user == SetupFormat.administratorName }
        return names.filter(isAdministrator) + names.filter { !isAdministrator($0) }
    }

    /// The option that sends a command to the cluster of a set-up, whichever context is current.
    func flag(for setup: SetupFolder) -> String { " --context \(shellWord(names(of: setup).first ?? setup.plan.name))" }

    /// Adds or removes hosts in the contexts of a set-up, and returns a sentence about that for a report.
    mutating func list(_ hosts: [Host], areMembers: Bool, of setup: SetupFolder) throws -> String {
        let names = names(of: setup)
        guard !names.isEmpty else {
            return "No context uses this folder; update your contexts with 'kvctl context set'."
        }
        for name in names { for host in hosts { contexts[name]?.list(host, isMember: areMembers) } }
        try write()
        return "Updated the addresses of the context \(names.joined(separator: ", "))."
    }
}

import ArgumentParser
import KVClient

struct EtcdKeyspaceCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "etcd",
        abstract: "Show the etcd keyspaces, or import one from etcd.",
        subcommands: [EtcdStatusCommand.self, EtcdImportCommand.self]
    )

    /// The warning of the commands that copy only ordinary keys.
    static let omission = "the source's etcd keyspaces are left out; 'kvctl snapshot' and 'kvctl etcd import' copy them"
}

struct EtcdStatusCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status",
        abstract: "Show the revision, keys, leases and size of each etcd keyspace in use."
    )

    @OptionGroup var global: GlobalOptions
    @Option(help: ArgumentHelp("Show only this keyspace.", valueName: "number")) var keyspace: UInt16?

    func run() async throws {
        try await global.performOverHTTP { session in
            let used = try await session.client.etcdKeyspaces(only: keyspace.map(Int.init))
            try present(["keyspaces": used]) {
                let absence = keyspace.map { "etcd keyspace \($0) is not in use\n" } ?? "no etcd keyspace is in use\n"
                guard !used.isEmpty else { return write(absence) }
                let numbers = ["REVISION", "COMPACTED", "KEYS", "LEASES", "LIVE", "STORED"]
                writeTable(["KEYSPACE", "STATE", "LEADER"] + numbers, used.map(Self.row), right: Set(numbers))
            }
        }
    }

    private static func row(_ status: EtcdKeyspaceStatus) -> [String] {
        let counts = [status.revision, status.compactedRevision, status.keys, status.leases].map(\.description)
        let sizes = [status.liveBytes, status.storedBytes].map { sizeText($0.magnitude) }
        return ["\(status.keyspace)", status.importing ? "importing" : "open", status.leader ?? "-"] + counts + sizes
    }
}

import KVBackup
import KVClient

/// The contents and the addresses of a drill's cluster.
struct DrillReport: Encodable {
    private let source: String
    /// The id of the cluster that was backed up.
    private let sourceCluster: String
    private let backup: String
    private let until: String
    private let keys: UInt64
    private let databases: [DrillCluster.Keyspace]
    /// Nil if none is in use.
    private let etcdKeyspaces: [EtcdKeyspaceStatus]?
    private let state: BackedUpState.Summary?
    /// Empty if the nodes stop after the check.
    private let members: [DrillCluster.Member]
    private let passwordFile: String?

    init(
        _ restored: DrillRestore.Outcome,
        _ cluster: DrillCluster,
        keyspaces: [DrillCluster.Keyspace],
        etcd: [EtcdKeyspaceStatus],
        keepsRunning: Bool
    ) {
        source = restored.source
        sourceCluster = restored.manifest.cluster
        backup = backupTimeText(restored.manifest.createdAtMs)
        until = restored.until
        keys = keyspaces.reduce(0) { $0 + $1.keys }
        databases = keyspaces
        etcdKeyspaces = etcd.isEmpty ? nil : etcd
        state = restored.state
        members = keepsRunning ? cluster.members : []
        passwordFile = keepsRunning && restored.hasUsers ? restored.folder.administrator : nil
    }

    func show() throws {
        guard printsTable else { return try writeJSON(self) }
        write("restored \(source) to \(until), from the backup of \(backup) of cluster \(sourceCluster)\n")
        if databases.isEmpty, etcdKeyspaces == nil { write("no keys\n") }
        for space in databases {
            write("database \(space.database): \(counted(Int(space.keys), "key")), \(space.expiring) with an expiry\n")
        }
        for space in etcdKeyspaces ?? [] {
            write("etcd keyspace \(space.keyspace): \(counted(Int(space.keys), "key")), revision \(space.revision)\n")
        }
        write((state?.text ?? "the backup has no users or lasting settings") + "\n")
        if let state, state.users > 0, !state.loginRequired {
            write("the drill sets auth.required; set it on the nodes of a real restore too\n")
        }
        guard let first = members.first else { return write("the drill passed\n") }
        let login = passwordFile.map { " --password-file '\($0.replacing("'", with: "'\\''"))'" } ?? ""
        let (resp, http) = (members.map(\.resp).joined(separator: ","), members.map(\.http).joined(separator: ","))
        write(
            """

            The cluster is running; Ctrl-C stops it. Its console is at http://\(first.http)/, and kvctl reaches it with:
              kvctl status --endpoints \(resp) --http-endpoints \(http)\(login)

            """
        )
    }
}

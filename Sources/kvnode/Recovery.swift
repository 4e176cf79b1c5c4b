import KVBase
import KVConfiguration
import KVNode
import KVPosix
import Logging
import NIOCore
import NIOPosix

/// `kvnode --recover`: offline, where a majority of a cluster is lost for good.
struct Recovery {
    let configuration: NodeConfiguration
    let acceptsDataLoss: Bool

    /// Shows what the data directory holds, and where data loss is accepted makes the node a cluster of its own.
    /// - Throws: what keeps it from that, in a line for a person.
    func run() async throws {
        HostProcess.prepare()
        try HostProcess.becomeOwner(of: configuration.node.dataDirectory)
        let machine = Machine(
            configuration,
            home: MultiThreadedEventLoopGroup.singleton.next(),
            clock: PosixClock()
        )
        let log = Logger(label: "kvnode") { _ in SwiftLogNoOpLogHandler() }
        let settings = configuration.nodeSettings
        guard try Node.isFormed(settings, machine.environment.fileSystem) else {
            throw NodeError(
                "\(settings.dataDirectory) is not the data directory of a cluster member: there is nothing to recover"
            )
        }
        guard acceptsDataLoss else {
            let report = try Node.inspectForRecovery(settings, environment: machine.environment, log: log)
            return show(report)
        }
        let cluster: ClusterID = try await withCheckedThrowingContinuation { done in
            do {
                try Node.recover(settings, environment: machine.environment, log: log) { done.resume(with: $0) }
            } catch {
                done.resume(throwing: error)
            }
        }
        print(
            "node \(settings.node) is now the only voter of the new cluster \(cluster). Start it as usual, without --recover."
        )
        print(
            "Then remove the other nodes with 'kvctl member remove', and add hosts with empty data directories and --join."
        )
        print(
            "Make a new backup as soon as the node runs ('kvctl snapshot save'): the new cluster's log cannot extend older backups."
        )
    }

    private func show(_ report: RecoveryReport) {
        print("cluster \(report.cluster)")
        for group in report.groups {
            let voters = group.voters.map(\.description).joined(separator: ", ")
            print(
                "group \(group.id): log ends at \(group.lastIndex) of term \(group.lastTerm), known to be committed"
                    + " through \(group.commit); voters are on nodes \(voters)"
            )
            if let fault = group.fault {
                print("group \(group.id): the data cannot be trusted (\(fault)); recover from another node")
            }
        }
        print(
            """
            Compare all remaining data directories. Choose the one whose log has the highest term, then the highest end, and recover only \
            that one. Writes beyond the end of its log are lost. Uncommitted writes in its log take effect.
            Copy the directory first. Then run the same command with --accept-data-loss. Keep the other old nodes stopped: until they \
            reach the recovered node, they can take writes that it never sees.
            """
        )
    }
}

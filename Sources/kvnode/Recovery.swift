import KVBase
import KVConfiguration
import KVNode
import KVNodeCore
import KVOperations
import KVPosix
import Logging
import NIOCore
import NIOPosix

/// `kvnode --recover`, the offline recovery for a cluster that has permanently lost its majority.
struct Recovery {
    let configuration: NodeConfiguration
    let acceptsDataLoss: Bool
    /// The value of `--follow`.
    let followed: RecoveryTicket?

    private static let transactionWarning = "If writes are lost, a transaction across groups may remain in part."

    /// Shows the data directory's contents and, if data loss is accepted, turns the node into its own cluster.
    /// - Throws: an error with a message for the operator.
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
        guard try DataDirectory.isFormed(settings, machine.environment.fileSystem) else {
            throw NodeError(
                "\(settings.dataDirectory) is not the data directory of a cluster member: there is nothing to recover"
            )
        }
        guard acceptsDataLoss || followed != nil else {
            let report = try Node.inspectForRecovery(settings, environment: machine.environment, log: log)
            return show(report)
        }
        let ticket: RecoveryTicket = try await withCheckedThrowingContinuation { done in
            do {
                try Node.recover(settings, following: followed, environment: machine.environment, log: log) {
                    done.resume(with: $0)
                }
            } catch {
                done.resume(throwing: error)
            }
        }
        guard followed == nil else {
            return print(
                "node \(settings.node) now belongs to cluster \(ticket.cluster). Start it as usual, without --recover."
            )
        }
        guard ticket.controllerIndex == nil else {
            return print(
                """
                node \(settings.node) is now the only voter of group 0 in the new cluster \(ticket.cluster). Other nodes hold some of its shards.
                1. Stop every other surviving node, and run this on its host: kvctl recover --config FILE --follow \(ticket)
                2. Start all surviving nodes as usual.
                3. Run 'kvctl group recover' for each group that has no leader, and 'kvctl member remove' for each lost node.
                4. Make a new backup with 'kvctl snapshot save'.
                """
            )
        }
        print(
            "node \(settings.node) is now the only voter of the new cluster \(ticket.cluster). Start it as usual, without --recover."
        )
        print(Self.transactionWarning)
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
        if !report.absentGroups.isEmpty {
            let names = report.absentGroups.map(\.description).joined(separator: ", ")
            print(
                "This node lacks groups \(names), so it can recover only group 0: compare the logs of group 0. The other"
                    + " survivors then keep their data with --follow. If group 0 has a leader, use 'kvctl group recover' instead."
            )
        }
        print(
            """
            Compare all remaining data directories. Choose the one whose log has the highest term, then the highest end, and recover only \
            that one. Writes beyond the end of its log are lost. Uncommitted writes in its log take effect.
            \(Self.transactionWarning)
            Copy the directory first. Then run the same command with --accept-data-loss. Keep the other old nodes stopped: until they \
            reach the recovered node, they can take writes that it never sees.
            """
        )
    }
}

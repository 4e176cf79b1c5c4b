package import KVBase
import KVNode
package import KVNodeCore
package import KVRequests
import KVService
package import KVSimulation

// Faults of processes and disks.

extension ScriptedCluster {
    /// Cuts a node's power.
    package func crash(_ id: NodeID, _ survival: CrashSurvival = .random) { cluster.crash(cluster.host(id), survival) }

    /// Starts a node that is down; if the node is a spare host, it then asks to join the cluster.
    package func start(_ id: NodeID) {
        cluster.host(id).isWanted = true
        cluster.start(cluster.host(id))
    }

    /// Kills a node's process and starts it again, without losing unsynced writes.
    func restart(_ id: NodeID) { cluster.restart(cluster.host(id)) }

    /// Stops a node and empties its disk, so that it asks to join at its next start.
    package func wipe(_ id: NodeID) {
        // A planned power failure would interrupt the erasing and leave the old data behind.
        cluster.host(id).disk.faults.crashAt = nil
        cluster.wipe(cluster.host(id))
        cluster.host(id).isFounder = false
        cluster.host(id).refusal = nil
    }

    /// Changes a node's settings; takes effect at its next start.
    package func configure(_ id: NodeID, _ change: (inout NodeSettings) -> Void) {
        cluster.configure(cluster.host(id), change)
    }

    /// Freezes a node's process, with its connections open.
    package func pause(_ id: NodeID) { cluster.host(id).domain?.pause() }

    package func resume(_ id: NodeID) { cluster.host(id).domain?.resume() }

    /// Breaks the disk that holds a node's tables, while its log keeps working; nil repairs the disk.
    package func setTableDiskFault(_ fault: TableDiskFault?, at id: NodeID) { cluster.host(id).tableDisk?.set(fault) }

    /// Makes a node's next write of the log take this long.
    package func stallLog(of id: NodeID, for duration: Duration) {
        cluster.host(id).logThread?.delayNextJob(byNanoseconds: UInt64(duration / .nanoseconds(1)))
    }

    /// Sends a script to a leader, where it computes for this long.
    package func startScript(reading key: String, at id: NodeID, for duration: Duration) throws {
        try startScript(Self.script(reading: key), at: id, to: GatheringSink(count: 1) { _ in }, for: duration)
    }

    /// Starts a script whose first read takes this long.
    func startScript(_ script: RequestBatch, at id: NodeID, to sink: any ReplySink, for duration: Duration) throws {
        let host = cluster.host(id)
        host.slowReadNanoseconds = UInt64(duration / .nanoseconds(1))
        try node(id).submit(script, to: sink)
        try wait("the script begins", seconds: 1) { host.slowReadNanoseconds == nil }
    }

    /// A script that reads one key; it needs `usesApplications`.
    package static func script(reading key: String) -> RequestBatch {
        RequestBatch([.get(key)]).asProgram(isCommitted: true)
    }

    /// Stops checking the invariants, for a test that gives up committed entries on purpose.
    package func permitDataLoss() { watch.isEnabled = false }
}

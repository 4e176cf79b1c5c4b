import KVBase
import KVReplication
import KVStorage
import KVTelemetry
import Logging

extension NodeOpener {
    /// The parts that all tablets of one replica share.
    struct TabletHome {
        let group: GroupID
        let lease: GroupDirectory.Lease
        let shared: SharedResources
        let reporter: FlushReporter
    }

    func tabletOpener(_ home: TabletHome) -> TabletOpener {
        { [self] directory in try Tablet.open(options(directory, home)) }
    }

    private func options(_ directory: String, _ home: TabletHome) -> TabletOptions {
        let (id, shared, reporter) = (home.group, home.shared, home.reporter)
        var options = settings.tablet.options(directory, environment, shared) { _ in reporter.flushed(id) }
        options.directoryLease = home.lease
        options.plantedBugs = settings.plantedBugs
        // The reserve must hold two tables: one from a compaction and one from a concurrent flush.
        if let reserve = shared.reserve { options.tableBytes = min(options.tableBytes, reserve.rules.leastBytes / 2) }
        options.onStateChange = { [log, shared] state in
            let metadata: Logger.Metadata = .keys([.group: "\(id)", .path: directory])
            guard let problem = state.problem(isOutOfInodes: shared.isOutOfInodes) else {
                return log.notice("tablet has recovered", metadata: metadata)
            }
            log.error("tablet has a problem", metadata: metadata.merging(.keys([.error: problem])) { $1 })
        }
        return options
    }

    /// Opens a tablet, or creates it if the node stopped before the tablet was set up.
    ///
    /// Creating an empty tablet is safe only if the group's log was never truncated, so that every entry can be
    /// replayed.
    func openOrCreate(
        _ directory: String,
        _ name: GroupManifestState.TabletName,
        hasWholeLog: Bool,
        _ home: TabletHome
    ) throws -> Tablet {
        if Tablet.exists(fileSystem, directory) { return try Tablet.open(options(directory, home)) }
        guard hasWholeLog else {
            throw NodeError(
                "tablet \(directory) is missing or has lost its CURRENT file; restore the directory or replace the node"
            )
        }
        var mark = TabletMark()
        mark.epoch = name.epoch
        return try Tablet.create(options(directory, home), mark: mark)
    }
}

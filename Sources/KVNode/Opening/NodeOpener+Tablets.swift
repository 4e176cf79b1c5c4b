import KVBase
import KVReplication
import KVStorage
import KVTelemetry
import Logging

extension NodeOpener {
    func tabletOpener(_ id: GroupID, _ shared: SharedResources, _ reporter: FlushReporter) -> TabletOpener {
        { [self] directory in try Tablet.open(options(directory, id, shared, reporter)) }
    }

    private func options(
        _ directory: String,
        _ id: GroupID,
        _ shared: SharedResources,
        _ reporter: FlushReporter
    ) -> TabletOptions {
        var options = settings.tablet.options(directory, environment, shared) { _ in reporter.flushed(id) }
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

    /// Opens a tablet, or creates it if the node stopped before it was set up.
    ///
    /// Creating it is safe only if the group's log was never cut, so that every entry can be applied again.
    func openOrCreate(
        _ directory: String,
        _ name: GroupManifestState.TabletName,
        _ open: TabletOpener,
        isUncut: Bool,
        _ id: GroupID,
        _ shared: SharedResources,
        _ reporter: FlushReporter
    ) throws -> Tablet {
        if Tablet.exists(fileSystem, directory) { return try open(directory) }
        guard isUncut else {
            throw NodeError(
                "tablet \(directory) is missing or has lost its CURRENT file; restore the directory or replace the node"
            )
        }
        var mark = TabletMark()
        mark.epoch = name.epoch
        return try Tablet.create(options(directory, id, shared, reporter), mark: mark)
    }
}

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
        // Two have to fit into the reserve: one that is written again, and a table that is flushed meanwhile.
        if let reserve = shared.reserve { options.tableBytes = min(options.tableBytes, reserve.rules.leastBytes / 2) }
        options.onStateChange = { [log] state in
            let place: Logger.Metadata = .keys([.group: "\(id)", .path: directory])
            guard let problem = state.problem else { return log.notice("tablet is well again", metadata: place) }
            log.error("tablet has a problem", metadata: place.merging(.keys([.error: problem])) { $1 })
        }
        return options
    }

    /// A tablet that the manifest names exists, unless the node stopped while it was being set up.
    ///
    /// While the group's log was never cut, all that a tablet held can be applied again.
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
                "tablet \(directory) is missing or has lost its CURRENT; restore the directory or replace the node"
            )
        }
        var mark = TabletMark()
        mark.epoch = name.epoch
        return try Tablet.create(options(directory, id, shared, reporter), mark: mark)
    }
}

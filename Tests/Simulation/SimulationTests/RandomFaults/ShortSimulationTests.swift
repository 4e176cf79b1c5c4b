import KVClusterSimulation
import Testing

/// The short simulation runs of the quick test set.
///
/// The seeds are fixed, so that a newcomer's first `make test` gives the same result each day.
@Suite("A short simulation of each kind")
struct ShortSimulationTests {
    /// The options of `scripts/simulate`.
    enum Kind: CaseIterable {
        case usual, wipe, membership, moves, leases, loops, stuckDisk, disk, placement, collections, applications,
            changes, eviction, splits

        var options: SimulationOptions {
            var options = SimulationOptions()
            switch self {
            case .usual: break
            case .wipe: options.faults.insert(.wipe)
            case .membership: options.faults.insert(.membership)
            case .moves: options.faults.insert(.moves)
            case .leases: options.serveByLease()
            case .loops: options.usesLoops = true
            case .stuckDisk: options.faults.insert(.stuckDisk)
            case .disk: options.faults.formUnion(.disk)
            case .placement: options.faults.insert(.placement)
            case .collections: options.collections = true
            case .applications: options.useApplications()
            case .changes: options.changes = true
            case .eviction: options.useEviction()
            case .splits: options.splits = true
            }
            return options
        }
    }

    @Test(arguments: Kind.allCases)
    func `breaks no invariant, and serves its clients`(kind: Kind) throws {
        #expect(try Seeds.run(1...2, kind.options).ok >= 200)
    }
}

import KVEnvironment
import KVReplication
package import KVRequests

/// Says whether the node takes part in its cluster and serves requests.
///
/// SENDABLE: touched on the home scheduler only.
package final class Lifecycle: @unchecked Sendable {
    private static let pollNanoseconds: UInt64 = 2_000_000

    private let settings: NodeSettings
    private let home: any Scheduler
    private let clock: any Clock
    private let turnEnd: TurnEnd

    package var participation: Participation
    package var shutdown = Shutdown()

    init(_ context: NodeContext, participation: Participation) {
        settings = context.settings
        home = context.home
        clock = context.clock
        turnEnd = context.turnEnd
        self.participation = participation
    }

    package var isStopping: Bool { shutdown.refusesRequests }

    package var isFormed: Bool { participation.isFormed }

    package var isRemoved: Bool { participation.isRemoved }

    package var isCopy: Bool { participation.isCopy }

    package var isRecovering: Bool { participation.isRecovering }

    package var isRetired: Bool { isStopping || participation.isRetired }

    /// Why this node no longer serves requests; nil while it does.
    package var retirement: ServiceError? {
        guard isRetired else { return nil }
        if isStopping { return stoppingError }
        guard participation.isExcluded else {
            return ServiceError(
                .unavailable,
                "node \(settings.node) serves no requests while 'kvctl cluster recover' rebuilds its cluster; try again"
            )
        }
        if participation.isSuperseded {
            return ServiceError(
                .unavailable,
                "node \(settings.node) was superseded by a recovered cluster; use a node of that cluster"
            )
        }
        if participation.isFoundedAgain {
            return ServiceError(
                .unavailable,
                "node \(settings.node) serves no requests, because its cluster was founded twice: see 'kvctl alarm'"
            )
        }
        if isCopy {
            return ServiceError(
                .unavailable,
                "this process is a copy of node \(settings.node) and serves no requests; use another node"
            )
        }
        return ServiceError(.unavailable, "node \(settings.node) was removed from the cluster; use another node")
    }

    package var stoppingError: ServiceError {
        ServiceError(.unavailable, "node \(settings.node) is stopping; use another node")
    }

    /// Calls `completion` when `condition` holds, the deadline passes or the node stops.
    package func wait(
        until deadline: UInt64,
        _ condition: @escaping @Sendable () -> Bool,
        then completion: @escaping @Sendable () -> Void
    ) {
        assert(home.isCurrentOrIdle)
        turnEnd.ask()
        guard !condition(), clock.monotonicNanoseconds < deadline, !isStopping else { return completion() }
        _ = home.schedule(afterNanoseconds: Self.pollNanoseconds) { [weak self] in
            guard let self else { return completion() }
            self.wait(until: deadline, condition, then: completion)
        }
    }
}

import KVAdminModel
import KVBase
import KVReplication
import KVRequests
import KVService
import Testing

@testable import KVNode

struct AdministrationTests {
    private let bench: ComponentBench
    private let administration: Administration

    init() throws {
        bench = try ComponentBench()
        let (context, host, controller) = (bench.context, bench.parts.host, bench.parts.controller)
        let (groups, lifecycle, cluster) = (bench.groups, bench.lifecycle, bench.cluster)
        let (router, calls, client) = (bench.makeRouter(), bench.calls, bench.controllerClient)
        let snapshots = SnapshotCoordinator(host: host, workers: host.readers, fileSystem: host.fileSystem)
        let reports = Reports(
            context,
            host,
            controller,
            groups,
            HealthReports(),
            snapshots,
            lifecycle,
            cluster,
            calls,
            router
        )
        let positions = ScanPositions(node: NodeID(1), capacity: 1, random: 0)
        let cursors = ScanCursors(context, positions, lifecycle, cluster, router)
        let quorum = QuorumCheck(context, controller, groups, lifecycle, cluster, cursors, reports)
        let list = MemberList(context, controller, bench.peers, cluster, reports)
        let runner = PlacementRunner(
            context,
            host,
            controller,
            groups,
            lifecycle,
            cluster,
            calls,
            client,
            reports,
            list
        )
        administration = Administration(
            context,
            controller,
            groups,
            lifecycle,
            cluster,
            client,
            reports,
            quorum,
            list,
            runner
        )
    }

    @Test func `the configured members are listed before the cluster has formed`() {
        let list = Captured<ClusterMembers, ServiceError>()
        bench.connect(NodeID(3))
        administration.members(completion: list.take)
        bench.run()
        #expect(list.value?.members.map(\.isReachable) == [true, false, true])
    }

    @Test func `a change without a majority is refused with the numbers`() {
        let outcome = Captured<Bool, ServiceError>()
        administration.change(.remove(NodeID(2)), completion: outcome.take)
        bench.run()
        #expect(outcome.error?.message.contains("reaches 1 of 3 voters (1), a majority is 2") == true)
    }
}

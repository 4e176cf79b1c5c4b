import KVAdminModel
import KVBase
import KVReplication
import KVRequests
import KVService
import Testing

@testable import KVOperations
@testable import KVRouting

struct AdministrationTests {
    private let bench: ComponentBench
    private let administration: Administration

    init() throws {
        bench = try ComponentBench()
        let (core, router) = (bench.core, bench.router)
        let reports = Reports(core, router)
        let quorum = QuorumCheck(core, ScanCursors(core, router), reports)
        let list = MemberList(core, reports)
        let runner = PlacementRunner(core, reports, list, StandbyKeeper(core, KeptTablets(core), reports))
        administration = Administration(core, reports, quorum, list, runner)
    }

    @Test func `the configured members are listed before the cluster has formed`() {
        let list = Captured<ClusterMembers, ServiceError>()
        bench.connect(NodeID(3))
        administration.members(completion: list.take)
        bench.run()
        #expect(list.value?.members.map(\.isReachable) == [true, false, true])
    }

    @Test func `a change before the cluster has formed is refused with the missing founders`() {
        let outcome = Captured<Bool, ServiceError>()
        administration.change(.remove(NodeID(2)), completion: outcome.take)
        bench.run()
        #expect(outcome.error?.message.contains("start or connect node 2, 3") == true)
    }
}

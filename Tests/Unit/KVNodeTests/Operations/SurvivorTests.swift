import KVBase
import KVRaft
import KVReplication
import KVRequests
import Testing

@testable import KVOperations

@Suite struct `choosing the survivor of a group` {
    private func replica(
        _ id: UInt64,
        _ condition: SurvivingReplica.Condition = .usable,
        term: Term = 2,
        index: LogIndex = 10,
        outgoing: [UInt64] = []
    ) -> SurvivingReplica {
        SurvivingReplica(
            replica: ReplicaID(id),
            condition: condition,
            lastTerm: term,
            lastIndex: index,
            lastMilliseconds: 7,
            configuration: Configuration(
                voters: (1...5).map { ReplicaID($0) },
                outgoing: outgoing.map { ReplicaID($0) }
            )
        )
    }

    private func choice(_ survivors: SurvivingReplica...) -> String {
        do { return "\(try SurvivingReplica.best(of: survivors, in: GroupID(1)).replica)" } catch {
            return error.message
        }
    }

    @Test func `the highest term wins, and then the longest log`() {
        #expect(choice(replica(1, term: 3, index: 5), replica(2)) == "1")
        #expect(choice(replica(1, index: 11), replica(2)) == "1")
    }

    @Test func `a damaged or stopped replica is never chosen`() {
        #expect(choice(replica(1), replica(2, .incomplete, term: 9), replica(3, .stopped, term: 9)) == "1")
        #expect(choice(replica(2, .incomplete)).contains("restore the cluster from a backup"))
    }

    @Test func `a running majority is refused, unless half of a joint configuration lacks one`() {
        #expect(choice(replica(1), replica(2), replica(3)).contains("3 of its 5 voters are running"))
        #expect(choice(replica(1), replica(2), replica(3, outgoing: [3, 4, 5])) == "3")
    }

    @Test func `an answer decodes to itself`() throws {
        #expect(try SurvivingReplica(decoding: replica(4, .leading).encoded) == replica(4, .leading))
    }
}

@Suite struct `the lease on the copy of group 0` {
    private let second: UInt64 = 1_000_000_000
    private var lease = ControllerLease()

    init() { lease.isRequired = true }

    @Test mutating func `counts from the question, not from the answer`() {
        #expect(!lease.permits(now: 0, isGroupComplete: false))
        let asks = [lease.tick(now: second), lease.tick(now: 2 * second)]
        #expect(asks == [true, false])
        lease.barrierEnded(askedAt: second, hasPassed: true)
        #expect(lease.permits(now: 16 * second - 1, isGroupComplete: false))
        #expect(!lease.permits(now: 16 * second, isGroupComplete: false))
    }

    @Test mutating func `is not needed by a complete group, except right after a pause`() {
        _ = lease.tick(now: second)
        #expect(lease.permits(now: second, isGroupComplete: true))
        #expect(!lease.permits(now: 60 * second, isGroupComplete: true))
        for time: UInt64 in 60...63 {
            _ = lease.tick(now: time * second)
            #expect(lease.permits(now: time * second, isGroupComplete: true) == (time == 63))
        }
    }
}

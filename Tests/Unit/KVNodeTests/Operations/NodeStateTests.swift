import KVBase
import KVService
import Testing

@testable import KVNode
@testable import KVNodeCore
@testable import KVOperations

/// The small state machines that a node is made of.
struct NodeStateTests {
    @Test func `a periodic job is due even if the node sleeps through its tick`() {
        var schedule = TickSchedule()
        let due = [19, 1, 15, 15, 1].map { schedule.wake(ticks: $0).isDue(every: 20) }
        #expect(due == [false, true, false, true, false])
    }

    @Test func `a shutdown never repeats a phase or goes back`() {
        var shutdown = Shutdown()
        let advanced = [.draining, .draining, .handingOver, .closing].map { shutdown.advance(to: $0) }
        #expect(advanced == [true, false, false, true])
    }

    @Test func `a host alarm is reported once when it is raised and once when it clears`() {
        let health = HealthReports()
        let changes = [nil, "91 %", "92 %", nil].map { health.setHostAlarm(.diskLow, $0) }
        #expect(changes == [.unchanged, .raised("91 %"), .unchanged, .cleared])
    }

    @Test func `clearing the alarm of one group leaves those of other groups`() {
        let health = HealthReports()
        for number: UInt32 in [10, 1, 2] { health.raise(.groupStopped, of: GroupID(number), "\(number)") }
        health.clear(.groupStopped, of: GroupID(1))
        #expect(health.eventAlarms.map(\.text) == ["2", "10"])
    }

    @Test(arguments: [(false, false, true), (false, true, false), (true, true, true)])
    func `only a recovery adds an administrator to a cluster that has one`(
        isRecovery: Bool,
        hasOne: Bool,
        isCreated: Bool
    ) {
        var bootstrap = AdministratorBootstrap()
        bootstrap.enqueue(.init(name: "root", hash: "", isRecovery: isRecovery))
        #expect((bootstrap.takeAdministrator(clusterHasOne: hasOne) != nil) == isCreated)
        #expect(!bootstrap.hasPendingAdministrator)
    }

    @Test(arguments: [AccessUser(isAdministrator: true, passwordHash: "newer"), nil])
    func `a recovery waits through replayed changes, and ends when its user changes`(changed: AccessUser?) {
        var bootstrap = AdministratorBootstrap()
        bootstrap.enqueue(.init(name: "root", hash: "", isRecovery: true))
        for (hash, hasCaughtUp) in [("old", false), ("lost", false), ("lost", true), ("lost", true)] {
            bootstrap.follow(["root": AccessUser(isAdministrator: true, passwordHash: hash)], hasCaughtUp: hasCaughtUp)
        }
        #expect(bootstrap.hasPendingAdministrator)
        bootstrap.follow(changed.map { ["root": $0] } ?? [:], hasCaughtUp: false)
        #expect(!bootstrap.hasPendingAdministrator)
    }
}

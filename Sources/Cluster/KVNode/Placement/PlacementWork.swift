import KVBase
import KVPlacement
import KVService

/// The state that a node keeps for placement: its own facts, the reports of the others, and the driver.
struct PlacementWork {
    private static let handedNanoseconds: UInt64 = 3_600_000_000_000

    var settings: PlacementSettings
    var reports = ReportRounds()
    var pace = DriverPace()
    var driver = PlacementDriver()
    /// The term in which this node leads group 0; nil if it does not.
    private(set) var term: Term?
    private(set) var problems: [PlacementDriver.Problem: String] = [:]
    private(set) var numbers = NodeMeasurements.Placement()
    private var handedAt: [GroupID: UInt64] = [:]
    private var multiSlot: (count: UInt64, at: UInt64)?

    init(settings: PlacementSettings) { self.settings = settings }

    /// Starts or ends the time as leader of group 0; nothing but the counters carries over.
    mutating func lead(in term: Term?) {
        self.term = term
        (driver, pace) = (PlacementDriver(), DriverPace())
        reports.forget()
        note(PlacementDriver.Decision())
    }

    mutating func note(_ decision: PlacementDriver.Decision) {
        problems = decision.problems
        numbers.stepsUnderWay = decision.status.steps.count
        numbers.underReplicatedGroups = decision.underReplicatedCount
        numbers.unmetNanoseconds = decision.unmetNanoseconds
        for step in decision.steps {
            numbers.movedBytes += step.bytes
            if let goal = step.goal { numbers.steps[goal, default: 0] += 1 }
        }
    }

    var alarms: [(alarm: NodeAlarm, text: String)] {
        let names: [(PlacementDriver.Problem, NodeAlarm)] = [
            (.noMajority, .noMajority), (.underReplicated, .underReplicated), (.clusterFull, .clusterFull),
            (.oneZone, .oneZone), (.stuck, .placementStuck),
        ]
        return names.compactMap { problem, alarm in problems[problem].map { (alarm, $0) } }
    }

    // MARK: Facts for this node's report

    mutating func noteHandover(of group: GroupID, now: UInt64) {
        handedAt = handedAt.filter { now - $0.value < Self.handedNanoseconds }
        handedAt[group] = now
    }

    func handedGroups(now: UInt64) -> [GroupID] {
        handedAt.filter { now - $0.value < Self.handedNanoseconds }.keys.ordered()
    }

    /// Notes the time if the count has grown, which spares the request path a look at the clock.
    mutating func noteMultiSlotRequests(_ counts: [GroupID: UInt64], now: UInt64) {
        let count = counts.values.reduce(0, +)
        if count > multiSlot?.count ?? 0 { multiSlot = (count, now) }
    }

    func multiSlotAgeSeconds(now: UInt64) -> UInt64? { multiSlot.map { (now - $0.at) / 1_000_000_000 } }
}

import KVAdminModel
import KVBase
import KVNodeCore
import KVPlacement
import KVService

/// The placement driver with its schedule, alarms and counters.
struct PlacementWork {
    var pace = DriverPace()
    var driver = PlacementDriver()
    /// The term in which this node leads group 0; nil if it does not.
    private(set) var term: Term?
    private(set) var problems: [PlacementDriver.Problem: String] = [:]
    /// The reasons why lost replicas cannot be replaced without an operator.
    private(set) var repairObstacles: [String] = []
    private(set) var numbers = PlacementMeasurements()

    /// Resets everything except the counters when this node gains or loses the leadership of group 0.
    mutating func lead(in term: Term?) {
        self.term = term
        (driver, pace) = (PlacementDriver(), DriverPace())
        note(PlacementDriver.Decision())
    }

    mutating func note(_ decision: PlacementDriver.Decision) {
        problems = decision.problems
        repairObstacles = decision.status.waiting.filter { $0.isBlocked && $0.goal == PlacementGoal.replicas.rawValue }
            .map(\.text)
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
}

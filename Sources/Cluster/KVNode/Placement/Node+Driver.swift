import KVBase
import KVController
import KVPlacement
import KVReplication
package import KVService

// Runs the placement driver at the leader of group 0: collects reports, lets the driver decide, and proposes its commands.

extension Node {
    /// Changes the `placement.*` settings of the running node.
    ///
    /// Any thread.
    package func setPlacementSettings(_ new: PlacementSettings) {
        onHome { [self] in
            placing.settings = new
            placing.pace.hurry()
        }
    }

    /// The driver's inputs, with the latest reports.
    var situation: Situation {
        let now = clock.monotonicNanoseconds
        let observations = placing.reports.observations(now: now)
        var situation = Situation(state: controller.state, observations: observations, settings: placing.settings)
        situation.now = now
        situation.wallMilliseconds = host.clock.wallMilliseconds
        situation.clockToleranceMilliseconds = SteadyTime.slewMillisecondsMax
        situation.wrongClocks = host.wrongClocks
        situation.plantedBugs = settings.plantedBugs
        return situation
    }

    /// Runs the driver if it is due; called every few ticks.
    func drivePlacement(now: UInt64) {
        placing.noteMultiSlotRequests(remote.multiSlotRequests, now: now)
        guard isPlaced, let control = groups[.controller] else { return }
        let term = control.isLeader ? control.term : nil
        if term != placing.term { placing.lead(in: term) }
        let trigger = DriverPace.Trigger(appliedIndex: control.appliedIndex, connectedCount: connected.count)
        guard control.hasAppliedItsTerm, shutdown.phase == .running, placing.pace.begin(trigger, now: now) else {
            return
        }
        collectReports { [self] in
            whenControllerIsIdle { [self] in
                guard placing.term == term else { return }
                let began = clock.monotonicNanoseconds
                let isAtRest = runDriver()
                let now = clock.monotonicNanoseconds
                placing.pace.finish(isAtRest: isAtRest, tookNanoseconds: now - began, now: now)
            }
        }
    }

    /// Takes the driver's next steps; returns whether it is at rest.
    private func runDriver() -> Bool {
        guard shutdown.phase == .running, let control = try? controllerForOrders(), !control.isTransferring else {
            return false
        }
        let situation = situation
        let decision = placing.driver.decide(situation)
        placing.note(decision)
        for command in decision.commands { control.proposeControl(command.encoded) }
        for step in decision.steps {
            log.info("began a placement step", metadata: ["group": "\(step.group)", "reason": "\(step.text)"])
            if step.kind == .lead, let source = step.source, let target = step.target {
                requestLeadership(of: step.group, for: target, from: source)
            }
        }
        return decision.status.isAtRest
    }
}

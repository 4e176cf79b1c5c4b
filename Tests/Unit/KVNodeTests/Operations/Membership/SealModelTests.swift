import KVBase
import KVController
import KVReplication
import Testing

@testable import KVOperations
@testable import KVRaft

/// Tests one group's membership decisions under random moves, cancellations, stale views and late reports.
struct SealModelTests {
    enum Safeguard: CaseIterable {
        case seal
        case fence
        case reversals
    }

    private struct Model {
        let omitted: Safeguard?
        var random: SeededGenerator
        /// The states of group 0 by index.
        var history: [ControllerState]
        var membership = GroupMembership(
            configuration: Configuration(voters: (1...3).map { ReplicaID($0) }),
            nodes: [:]
        )
        /// The nodes that take turns as the group's leader.
        var leaders = Array(repeating: (view: 0, seals: Seals()), count: 3)
        /// Reports are never removed, so each can be delivered late or more than once.
        var reports: [ControllerCommand] = []
        let group = GroupID(1)

        var state: ControllerState { history[history.count - 1] }

        var isSafe: Bool {
            let configuration = membership.configuration
            return configuration.voters.count >= 3 && !configuration.replicas.contains { state.isGone($0, of: group) }
        }

        mutating func draw(_ count: Int) -> Int { Int.random(in: 0..<count, using: &random) }

        mutating func log(_ command: ControllerCommand) {
            var next = state
            if next.apply(command) == .applied { history.append(next) }
        }

        mutating func takeRandomStep() throws {
            let (one, other, leader) = (NodeID(UInt64(1 + draw(5))), NodeID(UInt64(1 + draw(5))), draw(3))
            switch draw(10) {
            case 0, 1: log(.replicaMoved(group, from: one, to: other))
            case 2: log(.replicaMoveCancelled(group, to: one))
            case 3, 4: leaders[leader].view += draw(history.count - leaders[leader].view)
            case 5: if let report = reports.suffix(8).randomElement(using: &random) { deliver(report) }
            default: try lead(as: leader)
            }
        }

        mutating func deliver(_ report: ControllerCommand) {
            guard omitted == .reversals, case .replicasConfirmed(let ready, let gone, _) = report else {
                return log(report)
            }
            log(.replicasConfirmed(ready: ready, gone: gone, reversals: state.reversals))
        }

        mutating func lead(as leader: Int) throws {
            let (view, configuration) = (LogIndex(leaders[leader].view), membership.configuration)
            if configuration.isJoint { return try commit([], nil) }
            guard omitted == .fence || membership.stamp?.fences(view) != true,
                let reconciler = GroupReconciler(group, configuration, history[Int(view)])
            else { return }
            let all = Set(configuration.replicas)
            switch reconciler.step(.init(leader: ReplicaID(0), caughtUp: all, fit: all), successor: { _ in nil }) {
            case .addLearner(let id, _): try commit([.init(.addLearner, id)], .init(controllerIndex: view))
            case .change(let items): try commit(items, .init(controllerIndex: view))
            case .handOver, nil:
                guard let fact = reconciler.fact(fit: []) else { return }
                let stamp = membership.stamp
                if omitted == .seal || leaders[leader].seals.proves(fact, of: group, by: stamp, controllerIndex: view) {
                    reports.append(fact)
                } else {
                    try commit([.init(.update, ReplicaID(1))], .init(controllerIndex: view, isSeal: true))
                }
            }
        }

        mutating func commit(_ items: [ConfigurationChange.Item], _ stamp: GroupMembership.Stamp?) throws {
            let changed = try ConfigurationChanger.apply(.init(items: items), to: membership.configuration)
            membership = membership.changed(to: changed, .init(newcomers: [:], stamp: stamp))
        }
    }

    /// Takes random steps, and stops early if the model becomes unsafe.
    private func run(seed: UInt64, without omitted: Safeguard?) throws -> Model {
        var model = Model(omitted: omitted, random: SeededGenerator(seed: seed), history: [try .fiveNodes()])
        for _ in 0..<500 where model.isSafe { try model.takeRandomStep() }
        return model
    }

    @Test func `no configuration names a deleted replica, and every change ends`() throws {
        for seed: UInt64 in 1...200 {
            var model = try run(seed: seed, without: nil)
            try #require(model.isSafe, "seed \(seed)")
            for _ in 0..<12 {
                model.leaders[0].view = model.history.count - 1
                try model.lead(as: 0)
                if let report = model.reports.last { model.deliver(report) }
            }
            #expect(model.isSafe && !model.state.isChanging(model.group), "seed \(seed)")
        }
    }

    @Test(arguments: Safeguard.allCases)
    func `each safeguard is needed`(omitted: Safeguard) throws {
        #expect(try (1...200).contains { try !run(seed: $0, without: omitted).isSafe })
    }
}

/// The administrators' tools that span both Redis listeners of a node.
final class Oversight: Sendable {
    let restraints = Restraints()
    let pause: ClientPause
    let busy: BusyScripts
    let replicas: ReplicaMinimum
    let monitors = Monitors()
    let denials = DenialLog()
    let dataLimit = DataLimit()
    let clientMemory = ClientMemoryLimit()
    let extraCalls = ExtraCalls()
    let lazyFreeing = LazyFreeing()

    init() {
        pause = ClientPause(restraints)
        busy = BusyScripts(restraints)
        replicas = ReplicaMinimum(restraints)
    }
}

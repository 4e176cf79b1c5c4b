/// Administrative state that both Redis listeners of a node share, such as pauses, monitors and limits.
final class Oversight: Sendable {
    let restraints = Restraints()
    let pause: ClientPause
    let busy: BusyScripts
    let replicas: ReplicaMinimum
    let departures: Departures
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
        departures = Departures(restraints)
    }
}

/// The administrators' tools that span both Redis listeners of a node.
final class Oversight: Sendable {
    let pause = ClientPause()
    let monitors = Monitors()
    let denials = DenialLog()
    let dataLimit = DataLimit()
}

import Synchronization

/// The conditions that currently make this node delay or refuse commands.
///
/// They are stored as bits, so that one atomic load checks them all.
final class Restraints: Sendable {
    enum Kind: UInt8 {
        case pause = 1
        case busyScript = 2
        case fewReplicas = 4
        case departures = 8
    }

    private let bits = Atomic<UInt8>(0)

    var isAny: Bool { bits.load(ordering: .relaxed) != 0 }

    func contains(_ kind: Kind) -> Bool { bits.load(ordering: .relaxed) & kind.rawValue != 0 }

    /// Turns a restraint on or off.
    ///
    /// The caller must still hold the lock under which it computed `isOn`.
    func set(_ kind: Kind, _ isOn: Bool) {
        if isOn {
            bits.bitwiseOr(kind.rawValue, ordering: .relaxed)
        } else {
            bits.bitwiseAnd(~kind.rawValue, ordering: .relaxed)
        }
    }
}

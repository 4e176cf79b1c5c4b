import Synchronization

/// The reasons for which a node holds back or refuses commands, as bits that one atomic load can check.
final class Restraints: Sendable {
    enum Kind: UInt8 {
        case pause = 1
        case busyScript = 2
        case fewReplicas = 4
    }

    private let bits = Atomic<UInt8>(0)

    var isAny: Bool { bits.load(ordering: .relaxed) != 0 }

    func contains(_ kind: Kind) -> Bool { bits.load(ordering: .relaxed) & kind.rawValue != 0 }

    /// The caller must hold the lock of the state from which it computed `isOn`.
    func set(_ kind: Kind, _ isOn: Bool) {
        if isOn {
            bits.bitwiseOr(kind.rawValue, ordering: .relaxed)
        } else {
            bits.bitwiseAnd(~kind.rawValue, ordering: .relaxed)
        }
    }
}

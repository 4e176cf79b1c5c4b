import Synchronization

/// The reasons for which a node holds back or refuses commands, in one word, so that a command needs only one load.
final class Restraints: Sendable {
    enum Kind: UInt8 {
        case pause = 1
        case busyScript = 2
        case fewReplicas = 4
    }

    private let bits = Atomic<UInt8>(0)

    var isAny: Bool { bits.load(ordering: .relaxed) != 0 }

    func contains(_ kind: Kind) -> Bool { bits.load(ordering: .relaxed) & kind.rawValue != 0 }

    /// Call it under the lock of the state that `isOn` reflects.
    func set(_ kind: Kind, _ isOn: Bool) {
        if isOn {
            bits.bitwiseOr(kind.rawValue, ordering: .relaxed)
        } else {
            bits.bitwiseAnd(~kind.rawValue, ordering: .relaxed)
        }
    }
}

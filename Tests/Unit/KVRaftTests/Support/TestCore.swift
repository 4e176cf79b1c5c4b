@testable import KVRaft

/// A core without a host; the test carries out or ignores its effects.
final class TestCore {
    var core: RaftCore

    init(_ core: RaftCore) {
        self.core = core
    }

    func next() -> Effects {
        var effects = Effects()
        core.takeEffects(into: &effects)
        core.checkInvariants()
        return effects
    }
}

/// The promises of transactions across groups.
package enum RoundInvariant: String, Sendable {
    case serializable = "strict serializability"
    case storedOnce = "each shard stores a committed round exactly once, and no other round"
    case lockedRowsStay = "a locked slot's rows do not change"
    case writesAvoidLocks = "no logged write meets a lock"
    case locksFollowLog = "a shard is locked from its lock to its finish"
    case locksEnd = "no slot stays locked"
    case shortWaits = "a plain request waits only for the rounds under way"
    case expiryIsFinal = "what has expired stays so"
    case keyOrder = "a blocked client is served from the first of its keys that has an element"
    case sameSeed = "a script's writes are applied with the random seed that it ran with"
    case wholeMSET = "an atomic request takes effect whole or not at all"
    case ownPages = "a collection has only its own elements"
    case ownLocks = "a write set is stored only under its own locks"
    case clearAnswers = "a job succeeds, or its error names the cause"
    /// A race has missed the moment that it is meant to test.
    case coverage

    func require(_ holds: Bool, _ details: @autoclosure () -> String) throws {
        if !holds { throw SimulationViolation(rawValue, details()) }
    }
}

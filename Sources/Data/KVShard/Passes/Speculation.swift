/// Whether a round fetches pages of keys that its jobs have not reached yet.
///
/// Such pages must not cause a refusal. If a round that has used speculation exceeds a limit, its job runs again in a
/// round that forbids speculation.
package enum Speculation: Sendable {
    case allowed
    case used
    case forbidden

    /// Notes that the round speculates; returns false if it must not.
    mutating func begin() -> Bool {
        if self == .allowed { self = .used }
        return self == .used
    }
}

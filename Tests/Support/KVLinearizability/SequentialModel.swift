/// The single-threaded specification against which a concurrent history is checked.
///
/// The checker works on one key at a time, so a state is the state of one key.
package protocol SequentialModel: Sendable {
    associatedtype State: Hashable & Sendable
    associatedtype Call: Hashable & Sendable
    associatedtype Result: Sendable

    var initial: State { get }

    /// The state after `call`, or nil if a correct object in `state` could not have returned `result`.
    ///
    /// If `result` is nil, the outcome is unknown. Assume then that the call took effect, and return nil if it could
    /// not have. The checker itself covers the case that it never ran.
    func step(_ state: State, _ call: Call, _ result: Result?) -> State?

    /// Whether a call with this result never modifies the object.
    ///
    /// Revealing information, such as a version, does not count as a modification.
    func isRead(_ call: Call, _ result: Result) -> Bool
}

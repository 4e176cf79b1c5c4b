/// A program's view of one group's keys.
///
/// Its writes are invisible to others until the program ends.
package protocol ProgramKeys: AnyObject {
    /// The time that clients see, in milliseconds since 1970; it does not advance while the program runs.
    var time: UInt64 { get }

    /// Runs an encoded request and passes the reply to `body` synchronously.
    ///
    /// If a request uses a key of another group or exceeds a limit, the program fails, as do all its later requests.
    func serve(_ request: UnsafeRawBufferPointer, _ body: (borrowing Reply) -> Void)

    /// Visits the stored keys in a range in ascending order, until `body` returns false.
    ///
    /// All shards must belong to one group. If a later call continues where this call stopped, it can miss keys that
    /// were created between the two calls.
    func visitKeys(in range: KeyRange, _ body: (_ key: [UInt8], ValueType) -> Bool) throws(ServiceError)
}

package struct ProgramOutcome: Sendable {
    /// The reply for the program's caller.
    package var answer: [UInt8]
    /// Whether the program's writes are to be applied.
    package var isCommitted: Bool
    /// Callbacks that the leader runs after applying the writes and before replying.
    package var afterCommit: [@Sendable () -> Void]

    package init(answer: [UInt8], isCommitted: Bool, afterCommit: [@Sendable () -> Void] = []) {
        (self.answer, self.isCommitted, self.afterCommit) = (answer, isCommitted, afterCommit)
    }
}

/// Runs programs, such as scripts, at the leader of a group.
///
/// The protocol server that understands the programs implements this, so that the node need not import that server.
package protocol ProgramRunner: Sendable {
    /// Runs a program on a worker thread; a program may run again if its entry could not be proposed.
    func run(_ program: [UInt8], on keys: any ProgramKeys) -> ProgramOutcome
}

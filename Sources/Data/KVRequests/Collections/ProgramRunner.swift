package import KVBase

/// A program's view of the keys, at a group's leader or at the coordinator.
///
/// Its writes are invisible to others until the program ends.
package protocol ProgramKeys: AnyObject {
    /// The time that clients see, in milliseconds since 1970; it does not advance while the program runs.
    var time: UInt64 { get }
    /// The seed for the program's random choices; nil if any seed will do.
    ///
    /// The coordinator runs a program in several passes, and each pass must choose the same keys.
    var seed: UInt64? { get }
    /// The requests of the transaction that contains the program, each prefixed with its length; nil if there is none.
    var transaction: UnsafeRawBufferPointer? { get }
    /// Whether a program that needs more than a short run must ask to be repeated instead.
    var mustBeBrief: Bool { get }
    /// Runs `action`, such as an update of statistics, unless the coordinator discards the current pass.
    func unlessDiscarded(_ action: @escaping @Sendable () -> Void)

    /// Runs an encoded request and passes the reply to `body` synchronously.
    ///
    /// If a request cannot run here or exceeds a limit, the program fails, as do all its later requests.
    func serve(_ request: UnsafeRawBufferPointer, _ body: (borrowing Reply) -> Void)

    /// Like `serve`, for a command that has not been encoded.
    func serve(call: CollectionCall, _ body: (borrowing Reply) -> Void)

    /// Counts the keys of a database, or of all databases, with the program's own changes.
    ///
    /// Here and in `visitKeys`, `slots` selects the shards that have any of these slots; nil selects all shards.
    func countKeys(of database: Database?, slots: SlotSet?) throws(ServiceError) -> KeyCensus

    /// Visits the stored keys in a range in ascending order, until `body` returns false.
    ///
    /// If a later call continues where this call stopped, it can miss keys that were created between the two calls.
    func visitKeys(
        in range: KeyRange,
        slots: SlotSet?,
        _ body: (_ key: [UInt8], ValueType) -> Bool
    ) throws(ServiceError)
}

extension ProgramKeys {
    /// By default, a program runs once.
    package var seed: UInt64? { nil }
    package var mustBeBrief: Bool { false }
    package var transaction: UnsafeRawBufferPointer? { nil }
    package func unlessDiscarded(_ action: @escaping @Sendable () -> Void) { action() }

    package func serve(call: CollectionCall, _ body: (borrowing Reply) -> Void) { call.withEncoded { serve($0, body) } }
}

package struct ProgramOutcome: Sendable {
    /// The reply for the program's caller.
    package var answer: [UInt8]
    /// Whether the program's writes are to be applied.
    package var isCommitted: Bool
    /// Callbacks that the leader runs after applying the writes and before replying.
    package var afterCommit: [@Sendable () -> Void]
    /// Set if the program has met an error that is not its own, which also undoes a transaction around it.
    package private(set) var refusal: ServiceError?
    /// Whether the program has had no effect, and its answer tells the caller how to send it again.
    package private(set) var mustRepeat = false

    package init(askingToRepeat answer: [UInt8]) {
        self.init(answer: answer, isCommitted: false)
        mustRepeat = true
    }

    package init(refusal: ServiceError) {
        self.init(answer: [], isCommitted: false)
        self.refusal = refusal
    }

    package init(answer: [UInt8], isCommitted: Bool, afterCommit: [@Sendable () -> Void] = []) {
        (self.answer, self.isCommitted, self.afterCommit) = (answer, isCommitted, afterCommit)
    }
}

/// Runs programs, such as scripts, at the leader of a group.
///
/// The protocol server that understands the programs implements this, so that the node need not import that server.
package protocol ProgramRunner: Sendable {
    /// Runs a program on a worker thread; a program may run again if its entry could not be proposed.
    func run(_ program: UnsafeRawBufferPointer, on keys: any ProgramKeys) -> ProgramOutcome
    /// The stored keys that a program names in advance, which the coordinator locks before the first pass.
    func declaredKeys(of program: UnsafeRawBufferPointer) -> [[UInt8]]
}

extension ProgramRunner {
    package func declaredKeys(of program: UnsafeRawBufferPointer) -> [[UInt8]] { [] }
}

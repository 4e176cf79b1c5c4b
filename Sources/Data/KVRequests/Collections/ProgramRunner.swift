/// The keys of one group as a program sees them: requests take effect for the program alone until it has ended.
package protocol ProgramKeys: AnyObject {
    /// The moment at which the whole program runs, in the clients' time, in milliseconds since 1970.
    var time: UInt64 { get }

    /// Serves an encoded request, and hands over its reply before it returns.
    ///
    /// After a request for a key of another group, or past a limit, all requests fail, and so does the program.
    func serve(_ request: UnsafeRawBufferPointer, _ body: (borrowing Reply) -> Void)

    /// Visits the stored keys in a range in ascending order, until `body` declines one by returning false.
    ///
    /// That works only if one group has all keys. A visit that resumes the last one can miss keys that were created since.
    func visitKeys(in range: KeyRange, _ body: (_ key: [UInt8], ValueType) -> Bool) throws(ServiceError)
}

/// The end of a program.
package struct ProgramOutcome: Sendable {
    /// The bytes for its caller.
    package var answer: [UInt8]
    /// Whether its writes shall take effect.
    package var isCommitted: Bool
    /// Run at the leader once the writes are applied, before the caller is answered.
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

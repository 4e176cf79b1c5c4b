/// The keys of one shard as a program sees them: requests take effect for the program alone until it has ended.
package protocol ProgramKeys: AnyObject {
    /// The moment at which the whole program runs, in the clients' time, in milliseconds since 1970.
    var time: UInt64 { get }
    /// Serves an encoded request, and hands over its reply before it returns.
    func serve(_ request: UnsafeRawBufferPointer, _ body: (borrowing Reply) -> Void)
}

/// Runs programs, such as scripts, at the leader of a group.
///
/// The protocol server that understands the programs implements this, so that the node need not import that server.
package protocol ProgramRunner: Sendable {
    /// Runs a program on a worker thread.
    ///
    /// - Returns: the bytes for its caller, and whether its writes shall take effect.
    func run(_ program: [UInt8], on keys: any ProgramKeys) -> (answer: [UInt8], isCommitted: Bool)
}

/// Says which earlier commands of its connection a command must wait for.
///
/// The node keeps a batch of reads in order, and also successive writes. It orders nothing else, so the connection
/// does; see docs/design/core.md, "The order of a connection".
enum CommandOrder: UInt8, Sendable {
    /// The default: the command waits until all earlier requests are answered.
    case alone
    /// The command travels in a batch of reads.
    case read
    /// The command travels in a batch of writes.
    case write
    /// The command touches nothing but its own connection, so it never waits.
    case local
    /// Like `alone`, but the command need not wait for the reply to an earlier command of this kind.
    case subscription
    /// `Command.orderOfCall` decides.
    case byArguments

    /// The order of a command that does not state one.
    init(flags: Command.Flags, keys: CommandKeys) {
        guard keys.first > 0 || keys.areMovable, !flags.contains(.script) else {
            self = .alone
            return
        }
        self = flags.contains(.write) ? .write : flags.contains(.readOnly) ? .read : .alone
    }
}

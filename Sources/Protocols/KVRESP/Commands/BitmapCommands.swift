import KVRequests

extension CommandGroup {
    /// Commands that treat strings as arrays of bits.
    static let bitmap = CommandGroup("bitmap", category: .bitmap, commands: entries)
}

private let entries: [Command] = [
    Command(.setbit, "Sets or clears a bit, and returns its old value."),
    Command(.getbit, "Reads a bit."),
    Command(.bitcount, "Counts the bits that are set."),
    Command(.bitpos, "Finds the first bit that is set or clear."),
    Command(.bitop, "Combines strings in one slot bit by bit, and stores the result."),
    Command(.bitfield, "Reads and changes integers of any width."),
    Command(.bitfieldRO, "Reads integers of any width."),
]

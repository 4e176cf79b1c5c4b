import KVRequests

extension CommandGroup {
    /// Commands that estimate the number of distinct elements.
    static let hyperLogLog = CommandGroup(
        "hyperloglog",
        category: .hyperloglog,
        commands: entries,
        refused: [RefusedCommands("pfdebug pfselftest", "it serves only Redis's own tests; GET shows a value's bytes")]
    )
}

private let entries: [Command] = [
    Command(.pfadd, "Adds elements to a HyperLogLog."),
    Command(.pfcount, "Estimates the number of distinct elements in one or more HyperLogLogs."),
    Command(.pfmerge, "Merges HyperLogLogs into the first."),
]

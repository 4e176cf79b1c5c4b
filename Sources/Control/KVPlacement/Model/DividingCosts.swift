import KVBase

/// Tells operators what having several groups costs, in the driver's explanations and in kvctl.
package enum DividingCosts {
    // Keep these figures in line with docs/operations/performance.md#transactions-across-groups.
    private static let latency = "about 4 times as long as a SET"
    private static let jobRate = "about half the rate"

    package static let text =
        "With several groups, transactions and scripts still work on any keys. Across groups, they take \(latency)"
        + " and share one thread, so job scripts reach \(jobRate). Outside MULTI, MSET, MGET and DEL are atomic only"
        + " within a group."
}

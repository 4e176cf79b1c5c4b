import Foundation

/// The long timeouts of Tests/Fixtures/patience.txt, which keep a busy machine from disturbing a cluster.
enum Patience {
    /// Each setting as `path=value`.
    static func settings() throws -> [String] {
        try String(contentsOf: Programs.root.appending(path: "Tests/Fixtures/patience.txt"), encoding: .utf8)
            .split(separator: "\n").filter { !$0.hasPrefix("#") }.map(String.init)
    }

    /// The settings for a new cluster of `count` nodes.
    ///
    /// A single node cannot lose its leadership. A long election timeout would only delay each of its starts.
    static func settings(forNodes count: Int) throws -> [String] {
        try settings().filter { count > 1 || !$0.hasPrefix("raft.election_timeout=") }
    }

    /// Adds a long timeout to a kvctl command that orders a change and has no timeout yet.
    ///
    /// Such a command waits for a leader, and one election can use up the default of five seconds.
    static func extending(kvctl words: [String]) -> [String] {
        let isOrder = ["group", "member", "shard"].contains(words.first)
        return isOrder && !words.contains("--timeout") ? words + ["--timeout", "120s"] : words
    }

    /// The settings as flags of kvnode.
    static func flags() throws -> [String] { try settings().flatMap { ["--set", $0] } }

    /// The settings as environment variables, for a script that starts its own nodes.
    static func variables() throws -> [String: String] {
        try settings().reduce(into: [:]) { variables, setting in
            let path = setting.prefix { $0 != "=" }
            variables["KVNODE_" + path.uppercased().replacing(".", with: "_")] = "\(setting.dropFirst(path.count + 1))"
        }
    }
}

import Foundation
import Testing

extension TestCluster {
    /// Runs a kvctl command that must succeed and may wait for a minute; returns what it printed.
    @discardableResult
    func change(_ words: String...) throws -> String {
        let arguments = Patience.extending(kvctl: words)
        let done = try Command.run(Programs.kvctl, arguments, environment: environment, within: 90)
        try #require(done.code == 0, "\(words): \(done.everything)")
        return done.everything
    }

    /// Starts a node without data, adds it, and waits until it is a member.
    func add(_ id: Int) throws {
        let added = try kvctl("member", "add", "\(id)", join(id), "--wait", "--wait-timeout", "50s")
        try #require(added.code == 0, "\(added.everything)\n\(log(id))")
    }

    /// Runs scripts/rolling-restart with a shell command that restarts one node.
    func roll(_ command: String, _ options: [String] = []) throws -> Command {
        try Command.run(
            Programs.root.appending(path: "scripts/rolling-restart").path,
            ["--kvctl", Programs.kvctl, "--restart", command] + options,
            environment: environment.merging(["KVNODE": Programs.kvnode]) { $1 },
            within: 180
        )
    }

    /// The shell command that restarts node `$KV_NODE`.
    var restartCommand: String {
        ["stop", "start"].map { "'\(Programs.cluster)' \($0) --dir '\(folder.url.path)' $KV_NODE > /dev/null" }
            .joined(separator: " && ")
    }
}

import ArgumentParser
import Glibc
import KVBase

/// `kvbench` benchmarks the storage engine, the Raft core and running clusters.
@main
struct KVBench: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "kvbench",
        abstract: "Benchmark the storage engine, the Raft core, a running cluster, or failover.",
        discussion: "Exit codes: 0 ok, 1 error or a failed check, 2 usage.",
        version: ProductVersion.text,
        subcommands: [
            EngineCommand.self, ClusterCommand.self, GRPCCommand.self, EtcdCommand.self, FailoverCommand.self,
            RaftCommand.self,
        ]
    )

    /// Like ArgumentParser's `main`, but a usage error exits with 2, as in the other programs.
    static func main() {
        do {
            var command = try parseAsRoot(translatedDBBenchFlags(Array(CommandLine.arguments.dropFirst())))
            try command.run()
        } catch {
            guard exitCode(for: error) == .validationFailure else { exit(withError: error) }
            complain(fullMessage(for: error))
            Glibc.exit(2)
        }
    }
}

import ArgumentParser
import FoundationEssentials
import Glibc
import KVBase
import KVPosix
import SystemPackage

/// The command-line tool that reads and writes keys, and administers a cluster.
@main
struct KVCtl: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "kvctl",
        abstract: "Read and write keys, and administer a kv cluster.",
        discussion: """
            Exit codes: 0 ok, 1 error, 2 usage, 3 cannot connect, 4 outcome of a write unknown, \
            5 not found or a condition did not hold, 6 unhealthy, 7 partial, 8 not authorised, 9 corruption.
            """,
        version: ProductVersion.text,
        subcommands: [
            StatusCommand.self, GetCommand.self, PutCommand.self, DeleteCommand.self, IncrementCommand.self,
            ScanCommand.self, WatchCommand.self, ChangesCommand.self,
            ImportCommand.self, ExportCommand.self, SnapshotCommand.self, DigestCommand.self, MemberCommand.self,
            RecoverCommand.self, AlarmCommand.self, LogLevelCommand.self, SlowCommand.self,
            HotCommand.self, BigCommand.self, UserCommand.self,
            AuthCommand.self,
            BatchCommand.self, GroupCommand.self, ShardCommand.self, ConfigCommand.self, CompactCommand.self,
            PlacementCommand.self, ZoneCommand.self, LocateCommand.self, EtcdKeyspaceCommand.self,
            InitCommand.self, HostCommand.self, CertificatesCommand.self,
            CheckCommand.self, DebugCommand.self, ContextCommand.self, ShellCommand.self, CompletionCommand.self,
        ]
    )

    /// Parses the arguments, and runs their command.
    static func run(_ words: [String]) async throws {
        var command = try command(for: words)
        if var asynchronous = command as? any AsyncParsableCommand {
            try await asynchronous.run()
        } else {
            try command.run()
        }
    }

    /// Parses the arguments into a command.
    /// - Throws: a usage error.
    static func command(for words: [String]) throws -> any ParsableCommand {
        if let problem = unknownCommand(words) { throw ValidationError(problem) }
        return try parseAsRoot(words)
    }

    /// The text of a usage error, without the logins of any addresses that it quotes from `words`.
    static func usageMessage(for error: any Error, in words: [String]) -> String {
        words.reduce(TimeSpan.explaining(fullMessage(for: error))) { message, word in
            guard let scheme = word.firstRange(of: "://"), let at = word[scheme.upperBound...].lastIndex(of: "@")
            else { return message }
            return message.replacing(word[scheme.lowerBound...at], with: "://…@")
        }
    }

    /// Replaces ArgumentParser's `main`, so that usage errors exit with 2 and options may precede the command.
    static func main() async {
        silenceDispatchLog()
        do {
            try await run(commandFirst(Array(CommandLine.arguments.dropFirst())))
        } catch {
            guard exitCode(for: error) == .validationFailure else { exit(withError: error) }
            write(usageMessage(for: error, in: CommandLine.arguments) + "\n", to: .standardError)
            Glibc.exit(CtlExit.usage.rawValue)
        }
    }
}

/// An exit code; a command throws one after it has printed its result.
enum CtlExit: Int32, Error {
    case ok = 0
    case error = 1
    case usage = 2
    case cannotConnect = 3
    case outcomeUnknown = 4
    case notFound = 5
    case unhealthy = 6
    case partial = 7
    case notAuthorised = 8
    case corruption = 9
}

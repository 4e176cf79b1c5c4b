package import ArgumentParser
import Glibc
package import KVInspection
import KVPosix

/// The root command of a program that inspects a node's files: `sstdump` or `walreplay`.
package protocol OfflineTool: ParsableCommand {
    /// The names of the subcommands.
    static var commands: [String] { get }
}

extension OfflineTool {
    /// Like ArgumentParser's `main`, but a usage error exits with 2, and the command may follow the paths.
    package static func parseAndRun() {
        do {
            var command = try parseAsRoot(commandFirst(Array(CommandLine.arguments.dropFirst())))
            try command.run()
        } catch {
            guard exitCode(for: error) == .validationFailure else { exit(withError: error) }
            printError(fullMessage(for: error))
            Glibc.exit(ToolExit.usage.rawValue)
        }
    }

    /// Runs a command, and throws its exit code unless that is 0.
    ///
    /// A failure becomes the verdict if none was printed yet. Usage errors and later failures go to standard error.
    package static func run(_ output: Output, _ body: () throws(ToolFailure) -> ToolExit) throws {
        let exit: ToolExit
        do throws(ToolFailure) { exit = try body() } catch {
            output.flush()
            guard !output.hasVerdict, error.exit != .usage else { throw report(error) }
            output.verdict(Verdict(error.exit == .damage ? .damaged : .unreadable, error.description))
            exit = error.exit
        }
        output.flush()
        if exit != .ok { throw ExitCode(exit.rawValue) }
    }

    /// Prints a failure to standard error and returns its exit code.
    package static func report(_ failure: ToolFailure) -> ExitCode {
        printError("\(configuration.commandName ?? "error"): \(failure)")
        return ExitCode(failure.exit.rawValue)
    }

    /// Moves the command in front of the paths: `sstdump TABLET verify` becomes `sstdump verify TABLET`.
    private static func commandFirst(_ arguments: [String]) throws -> [String] {
        guard let first = arguments.first, !first.hasPrefix("-"), first != "help" else { return arguments }
        // Search only before the first option, because a later word may be an option's value.
        if let index = arguments.prefix(while: { !$0.hasPrefix("-") }).firstIndex(where: commands.contains) {
            return [arguments[index]] + arguments[..<index] + arguments[(index + 1)...]
        }
        // Reject a misspelt command. Commands are optional, so it would otherwise be treated as a path.
        guard arguments.count == 1 || first.contains("/") || first.contains(".") || PosixFileSystem().exists(first)
        else {
            throw ValidationError(
                "'\(first)' is neither a command nor an existing path; commands: \(commands.joined(separator: ", "))"
            )
        }
        return arguments
    }
}

extension KeyFormat: ExpressibleByArgument {}
extension Output.Format: ExpressibleByArgument {}

extension ToolEnvironment {
    /// The real disk, clock and randomness.
    package static var posix: ToolEnvironment {
        ToolEnvironment(fileSystem: PosixFileSystem(), clock: PosixClock(), randomness: SystemRandomness())
    }
}

import ArgumentParser
import SystemPackage

/// The `--output` option, and how a command's outcome is reported.
struct OutputOptions: ParsableArguments {
    @Option(name: [.customShort("o"), .customLong("output")], help: "Set the output format. Default: table.")
    var choice: OutputChoice?

    var output: OutputChoice { choice ?? Session.inherited?.output ?? .table }

    /// Runs a command that contacts no node.
    func perform(_ body: () throws -> Void) throws {
        try OutputChoice.$current.withValue(output) { do { try body() } catch { try end(with: error) } }
    }

    /// Runs an asynchronous command that contacts no node.
    func performAsync(_ body: () async throws -> Void) async throws {
        try await OutputChoice.$current.withValue(output) { do { try await body() } catch { try end(with: error) } }
    }

    /// Prints a command's failure in the chosen format, and throws its `ExitCode`.
    private func end(with error: any Error) throws {
        if let exit = error as? CtlExit { throw ExitCode(exit.rawValue) }
        if error is ValidationError || error is ExitCode { throw error }
        let failure = CtlFailure(error)
        if printsTable {
            write("kvctl: \(failure.message)\n", to: .standardError)
        } else {
            try writeJSON(Nothing?.none, ok: false, failure: failure)
        }
        throw ExitCode(failure.exit.rawValue)
    }
}

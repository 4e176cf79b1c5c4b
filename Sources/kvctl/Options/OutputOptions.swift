import ArgumentParser
import SystemPackage

/// The `--output` option, and how a command's outcome is reported.
struct OutputOptions: ParsableArguments {
    @Option(name: [.customShort("o"), .customLong("output")], help: "Set the output format. Default: table.")
    var choice: OutputChoice?

    var outputChoice: OutputChoice { choice ?? Session.inherited?.output ?? .table }
    var output: OutputFormat { outputChoice.format }

    /// Runs a command that contacts no node.
    func perform(_ body: () throws -> CtlExit) throws {
        try OutputChoice.$current.withValue(outputChoice) { try finish(Result(catching: body)) }
    }

    /// Runs an asynchronous command that contacts no node.
    func performAsync(_ body: () async throws -> CtlExit) async throws {
        let outcome: Result<CtlExit, any Error>
        do { outcome = .success(try await OutputChoice.$current.withValue(outputChoice) { try await body() }) } catch {
            outcome = .failure(error)
        }
        try OutputChoice.$current.withValue(outputChoice) { try finish(outcome) }
    }

    /// Ends a command by printing its failure, if any, in the chosen format.
    ///
    /// An exit code other than 0 is thrown as an `ExitCode`.
    func finish(_ outcome: Result<CtlExit, any Error>) throws {
        switch outcome {
        case .success(.ok): return
        case .success(let exit): throw ExitCode(exit.rawValue)
        case .failure(let error) where error is ValidationError || error is ExitCode: throw error
        case .failure(let error):
            let failure = CtlFailure(error)
            switch output {
            case .json:
                try writeJSON(Nothing?.none, ok: false, error: .init(code: failure.code, message: failure.message))
            case .table: write("kvctl: \(failure.message)\n", to: .standardError)
            }
            throw ExitCode(failure.exit.rawValue)
        }
    }
}

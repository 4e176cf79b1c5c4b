import Foundation
import Testing

/// The exit code and output of a finished program.
struct Command {
    /// The program's exit code, or the negated signal number if a signal killed it.
    let code: Int32
    let output: [UInt8]
    let errors: String

    var text: String { String(decoding: output, as: UTF8.self) }

    /// The exit code, standard output and standard error, for failure messages.
    var everything: String { "exit \(code)\n\(text)\n\(errors)" }

    /// Requires that the program succeeded, and returns its output.
    @discardableResult
    func successfulText(sourceLocation: SourceLocation = #_sourceLocation) throws -> String {
        try #require(code == 0, "\(everything)", sourceLocation: sourceLocation)
        return text
    }

    struct TimedOut: Error, CustomStringConvertible {
        let description: String
    }

    /// Stretches every time limit, because CI shares two cores between several clusters and a compiler.
    private static let busyMachineFactor = 4.0

    /// Runs a program to completion.
    ///
    /// If it takes longer than `seconds` times `busyMachineFactor`, kills it and throws. The limit only ends a hung
    /// program, so do not use it to check speed.
    static func run(
        _ program: String,
        _ arguments: [String],
        input: [UInt8] = [],
        environment: [String: String] = [:],
        within seconds: Double = 60
    ) throws -> Command {
        let folder = try TemporaryFolder()
        defer { folder.remove() }
        // Use files, not pipes: a full pipe would block the program, and a daemon that inherits a pipe would keep it
        // open.
        let outputFile = folder.file("out")
        let errorFile = folder.file("err")
        let inputFile = folder.file("in")
        try Data(input).write(to: inputFile)
        for file in [outputFile, errorFile] { try Data().write(to: file) }
        let process = Process()
        process.executableURL = URL(filePath: program)
        process.arguments = arguments
        process.environment = ProcessInfo.processInfo.environment.merging(environment) { _, given in given }
        process.currentDirectoryURL = Programs.root
        process.standardInput = try FileHandle(forReadingFrom: inputFile)
        process.standardOutput = try FileHandle(forWritingTo: outputFile)
        process.standardError = try FileHandle(forWritingTo: errorFile)
        try process.run()
        let limit = seconds * busyMachineFactor
        let ended = Poll.until(limit) { !process.isRunning }
        if !ended { kill(process.processIdentifier, SIGKILL) }
        process.waitUntilExit()
        let command = Command(
            code: process.terminationReason == .exit ? process.terminationStatus : -process.terminationStatus,
            output: Array(try Data(contentsOf: outputFile)),
            errors: String(decoding: try Data(contentsOf: errorFile), as: UTF8.self)
        )
        guard ended else {
            throw TimedOut(description: "\(program) \(arguments) ran longer than \(limit) s\n\(command.everything)")
        }
        return command
    }
}

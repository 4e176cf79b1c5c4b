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

    /// Runs a program to completion.
    ///
    /// If it takes longer than `seconds`, kills it and throws.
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
        let ended = Poll.until(seconds) { !process.isRunning }
        if !ended { kill(process.processIdentifier, SIGKILL) }
        process.waitUntilExit()
        let command = Command(
            code: process.terminationReason == .exit ? process.terminationStatus : -process.terminationStatus,
            output: Array(try Data(contentsOf: outputFile)),
            errors: String(decoding: try Data(contentsOf: errorFile), as: UTF8.self)
        )
        guard ended else {
            throw TimedOut(description: "\(program) \(arguments) ran longer than \(seconds) s\n\(command.everything)")
        }
        return command
    }
}

/// A folder that lives as long as a test.
struct TemporaryFolder {
    let url: URL

    init() throws {
        url = FileManager.default.temporaryDirectory.appending(path: "kv-test-\(UUID().uuidString.prefix(8))")
        try FileManager.default.createDirectory(at: url, withIntermediateDirectories: true)
    }

    func file(_ name: String) -> URL { url.appending(path: name) }

    func remove() {
        // Leftover files do not affect later runs.
        try? FileManager.default.removeItem(at: url)
    }
}

/// Polls for a condition that another process brings about.
enum Poll {
    private static let pauseMin = Duration.milliseconds(10)

    /// Polls until `condition` holds; returns false after `seconds`.
    ///
    /// A poll may start kvctl or read all metrics. The pause grows with that cost, to leave the CPU to the nodes.
    static func until(_ seconds: Double, _ condition: () throws -> Bool) rethrows -> Bool {
        try poll(seconds, pauseMax: .milliseconds(250), condition)
    }

    /// Polls with the shortest pause, for a condition that produces the test's load or samples a peak.
    static func eagerly(_ seconds: Double, _ condition: () throws -> Bool) rethrows -> Bool {
        try poll(seconds, pauseMax: pauseMin, condition)
    }

    private static func poll(_ seconds: Double, pauseMax: Duration, _ condition: () throws -> Bool) rethrows -> Bool {
        let deadline = ContinuousClock.now + .seconds(seconds)
        while true {
            let started = ContinuousClock.now
            if try condition() { return true }
            guard ContinuousClock.now < deadline else { return false }
            let pause = min(max(started.duration(to: .now) * 2, pauseMin), pauseMax)
            usleep(useconds_t(pause / Duration.microseconds(1)))
        }
    }

    /// Repeats `attempt` until its result is accepted or `seconds` have passed, and returns the last result.
    static func result<Value>(
        _ seconds: Double,
        of attempt: () throws -> Value,
        until isAccepted: (Value) throws -> Bool
    ) rethrows -> Value {
        var last = try attempt()
        _ = try until(seconds) {
            if try isAccepted(last) { return true }
            last = try attempt()
            return false
        }
        return last
    }
}

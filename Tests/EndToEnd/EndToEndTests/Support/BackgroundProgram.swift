import Foundation
import Testing

/// A program that runs in the background until the test kills it.
struct BackgroundProgram {
    let process = Process()
    private let log: URL

    init(_ program: String, _ arguments: [String], environment: [String: String], in folder: TemporaryFolder) throws {
        log = folder.file("\(UUID().uuidString).log")
        try Data().write(to: log)
        process.executableURL = URL(filePath: program)
        process.arguments = arguments
        process.environment = ProcessInfo.processInfo.environment.merging(environment) { _, given in given }
        process.currentDirectoryURL = folder.url
        let output = try FileHandle(forWritingTo: log)
        (process.standardOutput, process.standardError) = (output, output)
        try process.run()
    }

    /// Standard output and standard error so far.
    var text: String { String(decoding: (try? Data(contentsOf: log)) ?? Data(), as: UTF8.self) }

    func wait(sourceLocation: SourceLocation = #_sourceLocation, until isPrinted: (String) -> Bool) throws {
        _ = Poll.until(60) { isPrinted(text) || !process.isRunning }
        let printed = text
        try #require(isPrinted(printed), "\(process.arguments ?? []): \(printed)", sourceLocation: sourceLocation)
    }

    func wait(for part: String, sourceLocation: SourceLocation = #_sourceLocation) throws {
        try wait(sourceLocation: sourceLocation) { $0.contains(part) }
    }

    func exitCode() throws -> Int32 {
        try #require(Poll.until(60) { !process.isRunning }, "\(text)")
        return process.terminationStatus
    }

    func signal(_ number: Int32) {
        if process.isRunning { Foundation.kill(process.processIdentifier, number) }
    }

    func kill() { signal(SIGKILL) }
}

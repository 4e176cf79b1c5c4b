import Foundation
import KVTestSupport
import Testing

/// Kills a program that is writing to a tablet, and verifies the tablet from another process.
///
/// `scripts/kill-loop` runs more rounds.
struct KillTests {
    private static let root = Project.root

    /// The program is built into the same folder as this test executable.
    private static let program: String = {
        let own = URL(filePath: "/proc/self/exe").resolvingSymlinksInPath().deletingLastPathComponent()
        let beside = own.appending(path: "kvcrash").path
        return FileManager.default.isExecutableFile(atPath: beside)
            ? beside : root.appending(path: ".build/debug/kvcrash").path
    }()

    static let needsProgram = ConditionTrait.enabled(
        if: FileManager.default.isExecutableFile(atPath: program),
        "kvcrash is not built; `make test` builds it"
    )

    private func kill(_ mode: String, rounds: Int) throws -> (code: Int32, output: String) {
        let process = Process()
        process.executableURL = Self.root.appending(path: "scripts/kill-loop")
        process.arguments = ["--program", Self.program, "--mode", mode, "--rounds", "\(rounds)"]
        let pipe = Pipe()
        process.standardOutput = pipe
        process.standardError = pipe
        try process.run()
        let output = String(decoding: pipe.fileHandleForReading.readDataToEndOfFile(), as: UTF8.self)
        process.waitUntilExit()
        return (process.terminationStatus, output)
    }

    @Test(needsProgram, arguments: ["synced", "written", "queued", "external"])
    func `a killed process loses nothing that it acknowledged`(_ mode: String) throws {
        let result = try kill(mode, rounds: 12)
        #expect(result.code == 0, "\(result.output)")
        #expect(result.output.contains("nothing lost"))
    }

    @Test(needsProgram) func `acknowledgements that come too early are noticed`() throws {
        let result = try kill("lying", rounds: 60)
        #expect(result.code == 1, "\(result.output)")
        #expect(result.output.contains("was acknowledged"))
    }
}

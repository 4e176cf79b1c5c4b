import Testing

@testable import kvctl

@Suite struct `arguments` {
    @Test func `a number may be negative`() throws {
        #expect(try IncrementCommand.parse(["n", "--by", "-3"]).by == -3)
        #expect(try IncrementCommand.parse(["--by", "5", "n"]).by == 5)
    }

    @Test(arguments: [("500ms", 0.5), ("5s", 5), ("2m", 120), ("1h", 3_600), ("1d", 86_400)])
    func `a time has a unit`(_ text: String, _ seconds: Double) throws {
        #expect(try #require(TimeSpan(argument: text)).duration / .seconds(1) == seconds)
    }

    @Test(arguments: ["5", "-5s", "0s", "d", "9223372036854775807d"]) func `a time without a unit is invalid`(
        _ text: String
    ) {
        #expect(TimeSpan(argument: text) == nil)
    }

    @Test func `a separator is one character, or tab by name`() throws {
        for text in [";", "|", "tab", "\\t"] { _ = try ImportCommand.parse(["f.csv", "--separator", text]) }
        for text in ["", "ab", "\"", "ü"] {
            #expect(throws: (any Error).self, "\(text)") { try ImportCommand.parse(["f.csv", "--separator", text]) }
        }
    }

    @Test func `an export's format follows from --format, --for and the file's name`() throws {
        let cases: [([String], ExportCommand.Format)] = [
            ([], .jsonl), (["a.txt"], .jsonl), (["a.TSV"], .tsv), (["dump.rdb"], .rdb), (["--for", "valkey-9"], .rdb),
            (["dump.rdb", "--format", "jsonl"], .jsonl),
        ]
        for (words, format) in cases { #expect(try ExportCommand.parse(words).chosenFormat == format, "\(words)") }
        for words in [["--format", "tsv", "--for", "redis-8"], ["--backup", "b", "a.jsonl"], ["--for", "redis-6"]] {
            #expect(throws: (any Error).self, "\(words)") { try ExportCommand.parse(words) }
        }
    }

    @Test func `a file that is not there is named`() throws {
        let failure = try #require(throws: CtlFailure.self) { try readInput("/nowhere/at/all") }
        #expect(
            failure.message == "/nowhere/at/all cannot be read: No such file or directory" && failure.exit == .error
        )
    }
}

import Testing

@testable import KVClient
@testable import KVTransfer

struct SparseStringTests {
    private static let lines: [(RecordFormat, String)] = [
        (.jsonl, #"{"key":"k","length":100000,"ranges":[{"offset":8191,"value64":"YWI="}]}"# + "\n"),
        (.tsv, "k\tbase64:@100000,8191:YWI=\n"),
    ]

    private func bitmap(length: Int = 100_000) -> SparseString {
        var string = SparseString([UInt8](repeating: 0, count: 8_191) + [0x61, 0x62])
        string.extend(to: length)
        return string
    }

    private func shown(_ commands: [[[UInt8]]]?) -> [String]? {
        commands?.map { $0.map { $0.count > 20 ? "…" : escapedText($0) }.joined(separator: " ") }
    }

    private func read(_ line: [UInt8], _ format: RecordFormat, keepsSparse: Bool) throws -> Record? {
        let key: Column = format == .tsv ? .number(1) : .name("key")
        var reader = RecordReader(RecordSpecification(format: format, keyColumns: [key], decodesBase64: true))
        reader.keepsSparse = keepsSparse
        reader.feed(line)
        if let record = try reader.next() { return record }
        reader.finish()
        return try reader.next()
    }

    @Test func `a bitmap is restored, and written with other commands only if that can help`() {
        let short = StringLoad(key: [0x6b], bitmap().whole, expiry: .at(milliseconds: 9))
        #expect(shown([short.command]) == ["RESTORE k 9 … REPLACE ABSTTL"])
        #expect(shown(short.alternative(after: "NOPERM", "")) == ["SET k … PXAT 9"])
        let long = StringLoad(key: [0x6b], bitmap(length: 200_000_000), expiry: .at(milliseconds: 9))
        let ranges = ["DEL k", #"SETRANGE k 199999999 \x00"#, "SETRANGE k 8191 ab", "PEXPIREAT k 9"]
        #expect(shown(long.alternative(after: "ERR", "the value is too large for RESTORE")) == ranges)
        #expect(long.alternative(after: "ERR", "string exceeds maximum allowed size") == nil)
    }

    @Test func `a bitmap with too many pages is never written range by range`() {
        var string = SparseString()
        let byte: [UInt8] = [1]
        for page in 0...16_384 { byte.withUnsafeBytes { string.append($0, at: page * 8_192) } }
        let load = StringLoad(key: [0x6b], string, expiry: .keep)
        #expect(shown(load.alternative(after: "ERR", "the value is too large for RESTORE")) == ["SET k …"])
    }

    @Test func `a dense string is set, and restored if it is over the limit for arguments`() {
        let load = StringLoad(key: [0x6b], [UInt8](repeating: 1, count: 100_000), expiry: .keep)
        #expect(shown([load.command]) == ["SET k …"] && load.alternative(after: "OOM", "") == nil)
        #expect(shown(load.alternative(after: "ERR", "it is over limits.value_bytes")) == ["RESTORE k 0 … REPLACE"])
    }

    @Test(arguments: lines) func `a file has a bitmap without its zeros`(format: RecordFormat, line: String) throws {
        var written: [UInt8] = []
        RecordWriter(format)?.append(key: [0x6b], bitmap(), expiresAt: 0, to: &written)
        #expect(String(decoding: written, as: UTF8.self) == line)
        #expect(try read(written, format, keepsSparse: true)?.sparse == bitmap())
        #expect(try read(written, format, keepsSparse: false)?.value == bitmap().whole)
    }

    @Test(arguments: ["", "-1", "536870921", "9,8:YWI=", "9,2:YWI=,3:YWI=", "9,1", "9,1:*", "9,"])
    func `ranges that are malformed, overlap or pass the end are refused`(text: String) {
        #expect(SparseString(column: ArraySlice("base64:@\(text)".utf8)) == nil)
    }

    @Test(arguments: lines) func `every damaged line is refused, or gives a valid string`(
        format: RecordFormat,
        line: String
    ) {
        for position in 0..<line.utf8.count {
            for insertion in ["", "0", "-", ",", ":", "\"", "]", "=", "9999", "9223372036854775807"] {
                var bytes = Array(line.utf8)
                bytes.replaceSubrange(position...position, with: insertion.utf8)
                guard let string = (try? read(bytes, format, keepsSparse: true))?.sparse else { continue }
                #expect(string.length <= SparseString.lengthMax)
                #expect(string.pieces.allSatisfy { $0.offset >= 0 && $0.end <= string.length })
            }
        }
    }
}

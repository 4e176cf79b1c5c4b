import KVBase
import KVFakeService
import KVRequests

@testable import KVRedisCommands

/// A text without a short period, so that a misplaced part shows.
func longText(_ count: Int, from start: Int = 0) -> String {
    String((start..<start + count / 2 + 1).map { "\($0)," }.joined().prefix(count))
}

func bulk(_ text: String) -> String { "$\(text.utf8.count)\r\n\(text)\r\n" }

/// A command up to the first byte of its last argument, which has 20 MB.
func announceLongValue(after line: String) -> [UInt8] {
    let words = line.split(separator: " ").map(String.init)
    return Array("*\(words.count + 1)\r\n\(words.map(bulk).joined())$20000000\r\n".utf8)
}

extension RESPHarness {
    /// A server with pages of 16 bytes: values over 8 KiB travel in parts, of 512 bytes in and 1 KiB out.
    static func withSmallPages(
        valueBytesMax: Int? = nil,
        _ change: (inout RESPSettings) -> Void = { _ in }
    ) throws -> RESPHarness {
        let limits = RequestLimits(valueBytesMax: valueBytesMax, pageSize: StringPageSize(shift: 4) ?? .standard)
        let harness = try RESPHarness(limits: limits, change)
        return harness
    }

    func text(_ key: String) -> String? { service.value(key).map { String(decoding: $0, as: UTF8.self) } }
}

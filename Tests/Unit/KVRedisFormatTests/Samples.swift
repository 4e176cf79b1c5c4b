import Foundation
import KVRedisFormat
import KVTestSupport

/// Bytes from hexadecimal digits; spaces are ignored.
func hex(_ text: String) -> [UInt8] {
    let digits = text.compactMap(\.hexDigitValue)
    return stride(from: 0, to: digits.count, by: 2).map { UInt8(digits[$0] * 16 + digits[$0 + 1]) }
}

func element(_ member: String, _ value: String = "", score: Double = 0, expiresAt: UInt64 = 0) -> RedisElement {
    RedisElement(Array(member.utf8), value: Array(value.utf8), score: score, expiresAt: expiresAt)
}

func repeated(_ text: String, _ count: Int) -> String { String(repeating: text, count: count) }

/// Encodes a length in RDB's 32-bit form.
func length(_ count: Int) -> [UInt8] { [0x80] + [24, 16, 8, 0].map { UInt8(truncatingIfNeeded: count >> $0) } }

func string(_ bytes: [UInt8]) -> [UInt8] { length(bytes.count) + bytes }

/// A file with these records and no checksum.
func file(_ records: [UInt8], header: String = "REDIS0012") -> [UInt8] {
    Array(header.utf8) + records + hex("ff 0000000000000000")
}

/// A file that a real server saved; `RDBReaderTests` lists its keys.
func savedFile(_ name: String) throws -> [UInt8] {
    Array(try Data(contentsOf: Project.file("Tests/Fixtures/\(name).rdb")))
}

func items(of file: [UInt8], pieceBytes: Int = 1 << 16) throws(RDBError) -> [RDBItem] {
    var rest = file[...]
    var reader = RDBReader {
        defer { rest = rest.dropFirst(pieceBytes) }
        return Array(rest.prefix(pieceBytes))
    }
    var items: [RDBItem] = []
    while let item = try reader.next() { items.append(item) }
    return items
}

func parts(of file: [UInt8]) throws -> [RDBPart] {
    try items(of: file).compactMap { if case .part(let part) = $0 { part } else { nil } }
}

/// The error's text; nil if the file is accepted.
func problem(of file: [UInt8]) -> String? {
    do {
        _ = try items(of: file)
        return nil
    } catch {
        return error.description
    }
}

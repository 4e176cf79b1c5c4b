import KVBase
import KVFakeService
import KVRedisFormat
import KVRequests
import KVService
import Testing

@testable import KVRedisCommands

struct SparseUploadTests {
    private func command(_ head: String, _ last: [UInt8]...) -> [UInt8] {
        let words = head.split(separator: " ").map { Array($0.utf8) } + last
        var bytes = Array("*\(words.count)\r\n".utf8)
        for word in words { bytes += Array("$\(word.count)\r\n".utf8) + word + [13, 10] }
        return bytes
    }

    @Test(arguments: 0..<20) func `any mix of zeros and data is stored as it was sent`(seed: Int) throws {
        let harness = try RESPHarness.withSmallPages()
        var (value, state) = ([UInt8](), UInt32(seed))
        while value.count < 20_000 {
            state = CRC32C.checksum(of: 1, seed: state)
            value += repeatElement(state % 3 == 0 ? 7 : 0, count: Int(state >> 8) % (state % 5 < 3 ? 20 : 1_500))
        }
        #expect(try harness.send(command("SET k", value)) == "+OK\r\n")
        #expect(harness.service.value("k") == value && harness.service.uploadCount == 0)
    }

    @Test(arguments: [1, 100, 10_000]) func `compressed zeros take no writes`(step: Int) throws {
        let harness = try RESPHarness.withSmallPages()
        // "a", 79,201 zeros and "b", in 905 bytes.
        let steps: [UInt8] = [1, 0x61, 0] + repeatElement([0xe0, 0xff, 0], count: 300).joined() + [0, 0x62]
        let head: [UInt8] = [0, 0xc3, 0x43, 0x89, 0x80, 0, 1, 0x35, 0x63]
        let bytes = command("RESTORE k 0", DumpPayload.withChecksum(head + steps + [6, 0]))
        let replies = try stride(from: 0, to: bytes.count, by: step).map {
            try harness.send(Array(bytes[$0...].prefix(step)))
        }
        #expect(replies.joined() == "+OK\r\n" && harness.service.writeCount < 10)
        let expected: [UInt8] = [0x61] + [UInt8](repeating: 0, count: 79_201) + [0x62]
        #expect(harness.service.value("k") == expected)
    }

    @Test func `a part after zeros does not hide that the earlier parts are lost`() throws {
        let harness = try RESPHarness.withSmallPages()
        let bytes = command("SET k", [UInt8](repeating: 1, count: 1_024) + [UInt8](repeating: 0, count: 9_000))
        _ = try harness.send(Array(bytes[..<5_000]))
        harness.service.loseUploads()
        #expect(try harness.send(Array(bytes[5_000...])).contains("send it again"))
        #expect(harness.service.value("k") == nil && harness.service.uploadCount == 0)
    }

    @Test func `skipped zeros count in the checksum of a reference`() throws {
        let service = try RESPHarness.withSmallPages().service
        let upload = try [UInt8]([1]).withUnsafeBytes { try ValueUpload(for: $0, in: service, owner: 7) }
        [UInt8]([9]).withUnsafeBytes(upload.append)
        upload.append(zeros: 12_345)
        let checksum = CRC32C.checksum([9] + [UInt8](repeating: 0, count: 12_345))
        #expect(upload.reference.starts(with: UploadedValue.reference(to: [], length: 12_346, checksum: checksum)))
    }
}

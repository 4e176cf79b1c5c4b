import KVEnvironment
import Testing

@testable import KVStorage

/// Tests the pure rules for when a disk counts as full.
struct ReserveRulesTests {
    private let mebibyte: UInt64 = 1 << 20

    /// Rules for a 16 GiB disk with `held` MiB in reserve.
    private func rules(held: UInt64) -> ReserveRules {
        var rules = ReserveRules(totalBytes: 16 << 30)
        for _ in 0..<held { rules.add(mebibyte) }
        return rules
    }

    private func space(_ free: UInt64, files: UInt64? = nil) -> DiskSpace {
        DiskSpace(freeBytes: free * mebibyte, totalBytes: 16 << 30, freeFiles: files)
    }

    @Test func `sizes follow from the disk's`() {
        #expect(rules(held: 0).wantedBytes == 64 * mebibyte)
        #expect(ReserveRules(totalBytes: 160 * mebibyte).wantedBytes == 10 * mebibyte)
        #expect(ReserveRules(totalBytes: 0).wantedBytes > 0)
    }

    @Test func `writes are refused before the reserve is touched, and taken again with room to spare`() {
        var rules = rules(held: 64)
        rules.judge(space(17))
        #expect(!rules.isShort)
        rules.judge(space(15))
        #expect(rules.isShort)
        rules.judge(space(31))
        #expect(rules.isShort)
        rules.judge(space(32))
        #expect(!rules.isShort)
    }

    @Test func `what was lent has to be back before writes are taken`() {
        var rules = rules(held: 64)
        rules.remove(4 * mebibyte)
        #expect(rules.isShort)
        rules.judge(space(100))
        #expect(rules.isShort)
        #expect(rules.nextPieceBytes(space(17)) == mebibyte && rules.nextPieceBytes(space(16)) == nil)
        rules.add(4 * mebibyte)
        rules.judge(space(96))
        #expect(!rules.isShort)
    }

    @Test func `a disk without files left is full, however many bytes it has`() {
        var rules = rules(held: 64)
        for (files, isShort) in [(8 as UInt64, false), (7, true), (15, true), (16, false)] {
            rules.judge(space(1000, files: files))
            #expect(rules.isShort == isShort && rules.isOutOfInodes == isShort, "\(files) free inodes")
        }
    }

    @Test func `a disk that lacks both bytes and inodes is reported as full`() {
        var rules = rules(held: 64)
        rules.judge(space(0, files: 0))
        #expect(rules.isShort && !rules.isOutOfInodes)
    }

    @Test func `the reserve grows with what is in memory, up to a sixteenth of the disk`() {
        var rules = rules(held: 64)
        rules.need(memtableBytes: 100 * mebibyte)
        #expect(rules.wantedBytes == 133 * mebibyte)
        rules.need(memtableBytes: 0)
        #expect(rules.wantedBytes == 133 * mebibyte)
        rules.need(memtableBytes: 1 << 40)
        #expect(rules.wantedBytes == 1024 * mebibyte)
    }

    @Test func `the log leaves what the reserve lacks`() {
        #expect(rules(held: 64).bytesToLeave == 32 * mebibyte)
        #expect(rules(held: 4).bytesToLeave == 92 * mebibyte)
    }
}

import KVBase
import KVStorage
import Testing

@testable import KVReplication
@testable import KVShard

struct ApplyPipelineTests {
    @Test func `a load from before a snapshot does not end a later wait`() {
        var pipeline = ApplyPipeline()
        let old = pipeline.block()
        pipeline.discardEntries()
        let new = pipeline.block()
        #expect(pipeline.unblock(old) == false)
        #expect(pipeline.isPaused)
        #expect(pipeline.unblock(new) == true)
        #expect(!pipeline.isPaused)
    }

    @Test func `quarantines for disk errors grow longer up to a limit`() {
        var pipeline = ApplyPipeline()
        for seconds: UInt64 in [5, 10, 20, 40, 80, 160, 320, 320] {
            let recovery = pipeline.failed(with: ApplyError.storage(ShardID(1), .readOnly("input/output error")))
            #expect(recovery == .quarantineAndRetry(afterNanoseconds: seconds * 1_000_000_000))
        }
    }

    @Test func `a damaged row quarantines the replica, and an unreadable entry stops it`() {
        let cause = DecodingError.invalid(offset: 0, what: "flags")
        var pipeline = ApplyPipeline()
        #expect(pipeline.failed(with: ApplyError.damagedRow(ShardID(1), cause)) == .quarantine)
        #expect(pipeline.failed(with: cause) == .stop)
    }
}

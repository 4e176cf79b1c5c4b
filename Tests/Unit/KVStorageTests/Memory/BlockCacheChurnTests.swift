import Testing

@testable import KVStorage

@Suite struct BlockCacheChurnTests {
    @Test(arguments: [2_300, 3_000])
    func `searches stay short in a full cache that keeps evicting`(blockCount: Int) {
        let value = CachedValue.remembered([])
        let shard = BlockCacheShard(bytesMax: blockCount * value.charge)
        for offset: UInt64 in 0..<20_000 {
            let key = BlockKey(uid: 1, offset: offset)
            _ = shard.set(key, key.hash, to: value)
        }
        #expect(shard.count == blockCount)
        #expect(shard.longestRun < 200)
    }
}

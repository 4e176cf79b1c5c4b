import CMemory
import Synchronization

/// Remembers when and how often keys were used, in a fixed amount of memory; thread-safe.
///
/// The table is approximate. It identifies a key by only part of its hash, a new key may evict an old key, and
/// concurrent updates may be lost. The table takes no memory until it is first turned on. See docs/design/eviction.md.
///
///     slot    u16 fingerprint · u8 frequency · u40 time, from the highest bit down; 0 if the slot is free
///
/// SENDABLE: all fields are constant or atomic.
/// SAFETY: `memory` is mapped once, stays mapped until `deinit`, and is accessed only through atomics.
package final class AccessTable: @unchecked Sendable {
    package struct Use: Equatable, Sendable {
        /// The time of the last use, in the same time base as `AccessTable.now`.
        package var time: UInt64
        /// A logarithmic count of the uses, as in Redis.
        package var frequency: UInt64

        /// Describes a key that was written at `time`, and has not been used since.
        package init(writtenAt time: UInt64) { (self.time, frequency) = (time, AccessTable.firstFrequency) }

        fileprivate init(slot: UInt64) {
            (time, frequency) = (slot & AccessTable.timeMask, slot >> AccessTable.timeBits & 0xff)
        }

        /// Returns the frequency at `now`, which is lower by one for each minute since the last use.
        package func frequency(at now: UInt64) -> UInt64 { frequency - min(frequency, (now - min(now, time)) / 60_000) }
    }

    package static let timeBits: UInt64 = 40
    /// The clock's initial value, which leaves room for earlier times for keys written before the node started.
    private static let firstTime: UInt64 = 1 << 38
    private static let timeMask: UInt64 = (1 << timeBits) - 1
    private static let fingerprintMask: UInt64 = 0xffff << 48
    /// The frequency of a new key; it is above 0, so that keys that have been idle for minutes rank below new keys.
    private static let firstFrequency: UInt64 = 5
    /// The number of slots in a bucket; a key may be in any slot of its bucket, and the slots share one cache line.
    private static let bucketSlots = 8
    private static let bucketBytes = bucketSlots * MemoryLayout<UInt64>.size

    private let bucketCount: Int
    private let memory = Atomic<UnsafeMutableRawPointer?>(nil)
    private let watchesReads = Atomic(false)
    private let clock = Atomic(firstTime)

    init(bytesMax: Int) { bucketCount = max(512, bytesMax / Self.bucketBytes) }

    deinit { if let memory = memory.load(ordering: .acquiring) { kv_unmap(memory, bucketCount * Self.bucketBytes) } }

    /// The hash that identifies a key in this table.
    package static func hash(of key: UnsafeRawBufferPointer) -> UInt64 { hashKey(ByteView(key)) }

    /// The table's time, in milliseconds.
    package var now: UInt64 { clock.load(ordering: .relaxed) }

    package func advance(toNanoseconds monotonic: UInt64) {
        clock.store(min(Self.firstTime + monotonic / 1_000_000, Self.timeMask), ordering: .relaxed)
    }

    /// Starts or stops recording reads; call it from one thread only.
    package func watchReads(_ isOn: Bool) {
        if isOn, memory.load(ordering: .acquiring) == nil {
            memory.store(kv_map(bucketCount * Self.bucketBytes, Self.bucketBytes), ordering: .releasing)
        }
        watchesReads.store(isOn, ordering: .relaxed)
    }

    @inline(__always)
    package func noteRead(of key: UnsafeRawBufferPointer) {
        if watchesReads.load(ordering: .relaxed) { note(Self.hash(of: key), isRead: true) }
    }

    /// Records a write; it raises the key's frequency only if the key is already in the table.
    package func noteWrite(of hash: UInt64) { note(hash, isRead: false) }

    /// Returns the last use of the key with this hash; nil if the key was never used or the table has dropped it.
    package func lastUse(of hash: UInt64) -> Use? {
        guard let bucket = bucket(of: hash) else { return nil }
        for index in 0..<Self.bucketSlots {
            let slot = bucket[index].load(ordering: .relaxed)
            if Self.holds(slot, hash) { return Use(slot: slot) }
        }
        return nil
    }

    @inline(never)
    private func note(_ hash: UInt64, isRead: Bool) {
        guard let bucket = bucket(of: hash) else { return }
        let now = now
        var (place, lowestWorth) = (0, UInt64.max)
        var frequency = Self.firstFrequency + (isRead ? 1 : 0)
        for index in 0..<Self.bucketSlots {
            let slot = bucket[index].load(ordering: .relaxed)
            let use = Use(slot: slot)
            if Self.holds(slot, hash) {
                (place, frequency) = (index, Self.raising(use.frequency(at: now), chance: hash &+ now))
                break
            }
            // Prefer to replace keys that were written but not used since, so that a flood of writes cannot displace
            // the hot keys.
            let worth = use.time | (use.frequency > Self.firstFrequency ? 1 << Self.timeBits : 0)
            if worth < lowestWorth { (place, lowestWorth) = (index, worth) }
        }
        bucket[place].store(hash & Self.fingerprintMask | frequency << Self.timeBits | now, ordering: .relaxed)
    }

    /// Returns the frequency after one more use.
    ///
    /// The frequency rises at random, so that each increment takes about ten more uses than the previous increment.
    private static func raising(_ frequency: UInt64, chance: UInt64) -> UInt64 {
        guard frequency >= firstFrequency else { return firstFrequency + 1 }
        let odds = (frequency - firstFrequency) * 10 + 1
        let isRaised = (chance &* 0x9e37_79b9_7f4a_7c15).multipliedFullWidth(by: odds).high == 0
        return min(0xff, frequency + (isRaised ? 1 : 0))
    }

    private static func holds(_ slot: UInt64, _ hash: UInt64) -> Bool {
        slot != 0 && (slot ^ hash) & fingerprintMask == 0
    }

    private func bucket(of hash: UInt64) -> UnsafeMutablePointer<Atomic<UInt64>>? {
        let index = Int(((hash & 0xffff_ffff) * UInt64(bucketCount)) >> 32)
        return memory.load(ordering: .acquiring)?.advanced(by: index * Self.bucketBytes)
            .assumingMemoryBound(to: Atomic<UInt64>.self)
    }
}

import CEpoll

/// An io_uring, which only the thread that created it may use.
final class RingHandle {
    fileprivate let pointer: OpaquePointer

    /// Returns nil if the kernel lacks or forbids io_uring.
    init?() {
        guard let pointer = kv_ring_create() else { return nil }
        self.pointer = pointer
    }

    deinit { kv_ring_destroy(pointer) }
}

/// The receives or the sends that one system call makes; each has its own socket, and a slot for its bytes.
///
/// SAFETY: `add` keeps the slots within both allocations. The kernel uses them only during `run`, and callers use a
/// slot's bytes only until `removeAll`.
final class TransferArena {
    static var slotsMax: Int { Int(KV_TRANSFERS_MAX) }
    /// A batch of fewer transfers saves nothing.
    static var slotsMin: Int { Int(KV_TRANSFERS_MIN) }
    /// For longer transfers, the copy through a slot would use up much of the saving.
    static var slotBytes: Int { 8 << 10 }

    private let isSending: Bool
    private let transfers = UnsafeMutablePointer<kv_transfer>.allocate(capacity: slotsMax)
    private let memory = UnsafeMutableRawPointer.allocate(byteCount: slotsMax * slotBytes, alignment: 16)
    private(set) var count = 0

    init(isSending: Bool) { self.isSending = isSending }

    deinit {
        transfers.deallocate()
        memory.deallocate()
    }

    /// Returns the slot of the new transfer.
    func add(_ socket: CInt, byteCount: Int) -> Int {
        precondition(count < Self.slotsMax && byteCount <= Self.slotBytes, "a transfer must fit into a free slot")
        transfers[count] = kv_transfer(
            socket: socket,
            bytes: memory + count * Self.slotBytes,
            count: byteCount,
            result: 0
        )
        count += 1
        return count - 1
    }

    func bytes(in slot: Int) -> UnsafeMutableRawBufferPointer {
        UnsafeMutableRawBufferPointer(start: transfers[slot].bytes, count: transfers[slot].count)
    }

    /// The socket of a slot; nil if the slot is free, or if its transfer is cancelled.
    func socket(of slot: Int) -> CInt? { slot < count && transfers[slot].socket >= 0 ? transfers[slot].socket : nil }

    func cancel(_ slot: Int) { transfers[slot].socket = -1 }

    func run(on ring: RingHandle) { kv_ring_transfer(ring.pointer, transfers, CInt(count), isSending ? 1 : 0) }

    /// The number of bytes that `run` has transferred, or a negated `errno`.
    func result(of slot: Int) -> Int { transfers[slot].result }

    func removeAll() { count = 0 }
}

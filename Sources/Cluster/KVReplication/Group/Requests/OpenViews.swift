/// The `GroupView`s whose replies are only partly sent.
///
/// A cursor encodes the view's id and the position of the next read. A node can therefore request a part again if it
/// did not fit into a message. These cursors are negative, while `LongReplies` uses positive cursors.
struct OpenViews<View> {
    static var countMax: Int { 16_384 }
    static var bytesMax: Int { 64 << 20 }
    /// How long a view is kept after its last part has been read, in case that part is requested again.
    static var lingerNanoseconds: UInt64 { 2_000_000_000 }
    /// The low bits of a cursor, which hold the position of the next read; 24 bits are enough for any request.
    private static var positionMask: Int64 { (1 << 24) - 1 }

    private var open: [Int64: (view: View, bytes: Int, until: UInt64)] = [:]
    private var byteCount = 0

    /// Stores a view and returns its id, or nil if there is no room.
    ///
    /// The id's low bits are zero, so that a cursor can store the position of the next read in them.
    mutating func keep(_ view: View, bytes: Int, random: UInt64, now: UInt64) -> Int64? {
        let id = (Int64(bitPattern: random) | .min) & ~Self.positionMask
        guard open.count < Self.countMax, byteCount < Self.bytesMax, open[id] == nil else { return nil }
        open[id] = (view, bytes, now + LongReplies.idleNanosecondsMax)
        byteCount += bytes
        return id
    }

    func find(_ number: Int64) -> (id: Int64, view: View, position: Int)? {
        let id = number & ~Self.positionMask
        return open[id].map { (id, $0.view, Int(number & Self.positionMask)) }
    }

    mutating func notePart(of id: Int64, isLast: Bool, now: UInt64) {
        open[id]?.until = now + (isLast ? Self.lingerNanoseconds : LongReplies.idleNanosecondsMax)
    }

    mutating func expire(at now: UInt64) {
        for (id, kept) in open where kept.until <= now {
            open[id] = nil
            byteCount -= kept.bytes
        }
    }
}

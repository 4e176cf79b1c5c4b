import Synchronization

/// Lets all holders of a very long request share one buffer, although requests are passed around as views.
///
/// Each copy of such a request would hold up an event loop for milliseconds per megabyte.
package enum SharedBytes {
    /// Shorter requests are always copied.
    @inline(__always)
    static var countMin: Int { 1 << 20 }
    private static let lent = Mutex<[[UInt8]]>([])

    /// Like `withUnsafeBytes`, but `keep` shares the buffer if it is given the whole view.
    @inline(__always)
    package static func lend<Result>(_ bytes: [UInt8], _ body: (UnsafeRawBufferPointer) -> Result) -> Result {
        let isLong = bytes.count >= countMin
        if isLong { add(bytes) }
        return bytes.withUnsafeBytes { view in
            defer { if isLong { remove(view) } }
            return body(view)
        }
    }

    /// Returns the bytes of a view as an array, which is a copy unless the view was lent.
    @inline(__always)
    package static func keep(_ view: UnsafeRawBufferPointer) -> [UInt8] {
        view.count < countMin ? Array(view) : find(view) ?? Array(view)
    }

    @inline(never)
    private static func add(_ bytes: [UInt8]) { lent.withLock { $0.append(bytes) } }

    @inline(never)
    private static func remove(_ view: UnsafeRawBufferPointer) {
        let place = Place(view)
        lent.withLock { lent in if let index = lent.lastIndex(where: place.isOf) { lent.remove(at: index) } }
    }

    @inline(never)
    private static func find(_ view: UnsafeRawBufferPointer) -> [UInt8]? {
        let place = Place(view)
        return lent.withLock { $0.last(where: place.isOf) }
    }

    private struct Place: Equatable {
        let address: Int
        let count: Int

        init(_ view: UnsafeRawBufferPointer) { (address, count) = (Int(bitPattern: view.baseAddress), view.count) }

        func isOf(_ bytes: [UInt8]) -> Bool { bytes.withUnsafeBytes { Place($0) } == self }
    }
}

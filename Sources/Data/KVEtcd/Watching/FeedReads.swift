/// Plans the reads of a `WatchHub`'s feed, and puts their pages in order.
///
/// Each event's previous value may need a disk read, so one reader cannot keep up with many writers. A feed that is
/// several pages behind therefore reads those pages in parallel, and guesses the revision at which each starts. If
/// pages overlap, the hub ignores the repeated events. If they leave a gap, another read fills it.
package struct FeedReads<Page> {
    /// The maximum number of parallel reads, which leaves one of the four default read threads free for other work.
    private static var countMax: Int { 3 }
    /// The smallest `stride` for parallel reads.
    ///
    /// Pages with fewer revisions have large events, and several such pages would take too much memory.
    private static var strideMin: Int64 { 16 }

    /// Ordered by `first`; the page is nil until the read ends.
    private var reads: [(first: Int64, page: Page?)] = []
    /// The expected number of revisions from the start of one page to the start of the next.
    private var stride: Int64 = 0

    package init() {}

    /// Plans another read and returns its first revision; nil if no read should start now.
    ///
    /// The feed has passed `revision`, and should reach `known`.
    package mutating func start(after revision: Int64, through known: Int64) -> Int64? {
        guard revision < known else { return nil }
        guard let last = reads.last, reads[0].first <= revision + 1 else {
            reads.insert((revision + 1, nil), at: 0)
            return revision + 1
        }
        guard reads.count < Self.countMax, stride >= Self.strideMin, last.first + stride <= known else { return nil }
        reads.append((last.first + stride, nil))
        return last.first + stride
    }

    /// Ends a read; `page` is nil if it failed, and `cut` is the last revision of a page that is full.
    package mutating func finish(from first: Int64, _ page: Page?, cutAt cut: Int64?) {
        guard let index = reads.firstIndex(where: { $0.first == first }) else { return }
        if page == nil { reads.remove(at: index) } else { reads[index].page = page }
        if let cut { stride = (cut - first + 1) * 15 / 16 }
    }

    /// Returns the next page, if it has arrived and leaves no gap after `revision`.
    package mutating func take(after revision: Int64) -> Page? {
        guard let next = reads.first, next.page != nil, next.first <= revision + 1 else { return nil }
        return reads.removeFirst().page
    }
}

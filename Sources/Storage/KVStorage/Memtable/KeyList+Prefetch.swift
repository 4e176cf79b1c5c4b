import CMemory

// Prefetches the search paths of keys before they are written.
//
// A search in a large tree takes a chain of dependent cache misses. Interleaving the searches for several keys overlaps
// their misses.

extension KeyList {
    /// The number of interleaved searches.
    static let walksMax = 8

    /// Interleaves read-only searches for several keys, to warm the CPU cache for their insertion.
    ///
    /// - Parameters:
    ///   - next: Returns the next key, or nil at the end.
    ///   - guess: Returns a possible anchor for the key with this index, or 0.
    ///   - found: Called with the index and anchor of each key that exists.
    static func walkAhead(
        _ next: () -> (KeyList, ByteView)?,
        guess: (Int) -> UInt32 = { _ in 0 },
        found: (Int, UInt32) -> Void
    ) {
        withUnsafeTemporaryAllocation(of: Walk.self, capacity: Self.walksMax) { walks in
            guard let base = walks.baseAddress else { return }
            var begun = 0
            var count = 0
            while count < Self.walksMax, let (list, key) = next() {
                (base + count).initialize(to: Walk(begun, key, in: list, guess: guess(begun)))
                begun &+= 1
                count &+= 1
            }
            while count > 0 {
                var walk = 0
                while walk < count {
                    if base[walk].step() {
                        walk &+= 1
                        continue
                    }
                    if base[walk].anchor != 0 { found(base[walk].number, base[walk].anchor) }
                    if let (list, key) = next() {
                        base[walk] = Walk(begun, key, in: list, guess: guess(begun))
                        begun &+= 1
                        walk &+= 1
                    } else {
                        count &-= 1
                        base[walk] = base[count]
                    }
                }
            }
        }
    }

    /// A suspended search whose next node is being prefetched.
    private struct Walk {
        private enum Stage {
            /// `child` is a guessed anchor; the next step checks whether it belongs to the key.
            case guess
            /// The next step reads a tree node.
            case tree
            /// The next step reads the last anchor at or before the key.
            case anchor
            /// The next step reads the anchor's row, which points to the newest version.
            case newest
            /// The next step reads the key's newest version, which the upcoming insert must update.
            case version
            case over
        }

        let number: Int
        /// The anchor of the key, once it was found.
        private(set) var anchor: UInt32 = 0
        private let list: KeyList
        private let key: ByteView
        private var child: UInt32
        private var stage = Stage.guess

        @inline(__always)
        init(_ number: Int, _ key: ByteView, in list: KeyList, guess: UInt32) {
            self.number = number
            self.list = list
            self.key = key
            child = guess
            if guess != 0 { kv_prefetch(list.base + Int(guess)) } else { startAtRoot() }
        }

        @inline(__always)
        private mutating func startAtRoot() {
            child = list.root.pointee.load(ordering: .acquiring)
            // A key without the common prefix sorts first or last, so there is little to prefetch.
            stage = list.compareCommon(key) == 0 ? .tree : .over
        }

        /// Reads the prefetched node and prefetches the next; returns false when the search ends.
        @inline(__always)
        mutating func step() -> Bool {
            switch stage {
            case .tree:
                let order = list.order(child).pointee.load(ordering: .acquiring)
                let isLeaf = list.level(child) == 0
                let position = list.rank(child, order, key, strictly: false, isGuess: isLeaf)
                guard position > 0 else { return false }
                child = list.child(child, order, position &- 1)
                if isLeaf {
                    stage = .anchor
                    kv_prefetch(list.base + Int(child))
                } else {
                    list.prefetchNode(child)
                }
                return true
            case .guess, .anchor:
                guard child != KeyList.head, compareBytes(list.key(child), key) == 0 else {
                    guard stage == .guess else { return false }
                    startAtRoot()
                    return true
                }
                anchor = child
                stage = .newest
                kv_prefetch(list.newerLink(child))
                return true
            case .newest:
                child = list.newest(anchor)
                guard child != anchor else { return false }
                stage = .version
                kv_prefetch(list.base + Int(child))
                return true
            case .version:
                kv_prefetch(list.newerLink(child))
                return false
            case .over: return false
            }
        }
    }
}

import CMemory

// Looking keys up before they are written.
//
// A search in a large tree waits for memory at its lower nodes, and the next node is known only once the last has come. Searches
// for several keys do not depend on each other: done in turns, their waits overlap.

extension KeyList {
    /// How many searches are under way at once.
    static let walksMax = 8

    /// Walks to where each key belongs in its list, all in turns, so that insertions there find in the cache what they look at.
    ///
    /// Changes nothing.
    ///
    /// - Parameters:
    ///   - next: Gives the keys one after the other, nil at the end.
    ///   - guess: Gives an anchor that may be that of the key with this number; 0 for none.
    ///   - found: Told of each key that is there: the how manieth it was, from 0, and its anchor.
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

    /// A search between two of its steps: what it looks at next is on its way into the cache.
    private struct Walk {
        private enum Stage {
            /// `child` is an anchor that may be the key's.
            case guess
            /// It is a node of the tree.
            case tree
            /// It is the last anchor at or before the key.
            case anchor
            /// It is the anchor of the key, whose row says which version is the newest.
            case newest
            /// It is that version: the next one is linked in its row.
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
            // Beside the first or last key there is little to fetch.
            stage = list.compareCommon(key) == 0 ? .tree : .over
        }

        /// Looks at what was fetched and fetches the next; false where the search is over.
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

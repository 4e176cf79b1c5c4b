import KVBase
import KVRequests

extension StoredCollection {
    /// Copies this spread collection page by page; `row` is the source key's row.
    func copyPages(of row: KeyRow, to destination: Bytes) throws {
        let workspace = space.workspace
        var target = PageSpace(workspace: workspace, of: destination)
        target.id = workspace.makeID()
        try workspace.set(target.key(.head), to: Array(destination))
        // Copy the pages in ascending order of page number. This is also the order of their keys, and the tablet is
        // fastest when accessed in key order.
        var nodes = try treeNodes()
        for number in table.bucketNumbers {
            let bucket = try space.bucket(number)
            guard !bucket.isEmpty else { continue }
            try target.setBucket(number, to: bucket)
            if type.traits.hasFields { nodes += try bucket.cells().compactMap { try Field(bucket.value(of: $0)).page } }
        }
        for number in nodes.sorted() { try target.setNode(number, to: space.node(number)) }
        var copy = row
        withUnsafeBytes(of: target.id.littleEndian) { copy.bytes.replaceSubrange(0..<$0.count, with: $0) }
        workspace.set(destination, to: copy)
    }

    /// Returns the page numbers of the tree's nodes.
    ///
    /// Only branch pages are read, not leaves.
    private func treeNodes() throws -> [UInt64] {
        var numbers: [UInt64] = []
        try CountedTree.visitPages(below: tree.root, tree.height, space) { number in
            try space.workspace.hold(0)
            numbers.append(number)
            return true
        }
        return numbers
    }
}

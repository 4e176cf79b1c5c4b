import KVRequests

extension CommandRun {
    /// PFADD.
    func addToHyperLogLog() throws {
        let row = try string(arguments[0])
        var sketch = try row.map { try HyperLogLog($0.bytes) } ?? HyperLogLog()
        var isChanged = row == nil
        for element in arguments.dropFirst() {
            let (index, value) = HyperLogLog.place(of: element)
            if try raise(index, of: &sketch, to: value) { isChanged = true }
        }
        if isChanged { try save(sketch, replacing: row) }
        reply(isChanged)
    }

    /// PFCOUNT.
    ///
    /// Unlike in Redis it is a pure read, so it does not cache its result in the value.
    func countHyperLogLogs() throws {
        var union = Registers()
        for key in arguments {
            guard let row = try string(key) else { continue }
            let sketch = try HyperLogLog(row.bytes)
            if arguments.count == 1, let count = sketch.cachedCount { return reply(.integer(count)) }
            try merge(sketch, into: &union)
        }
        try workspace.spend(HyperLogLogFormat.registerCount)
        reply(.integer(union.estimate))
    }

    /// PFMERGE; the destination is also a source.
    func mergeHyperLogLogs() throws {
        var (union, hasDenseSource) = (Registers(), false)
        for key in arguments {
            guard let row = try string(key) else { continue }
            let source = try HyperLogLog(row.bytes)
            try merge(source, into: &union)
            hasDenseSource = hasDenseSource || source.isDense
        }
        let row = try string(arguments[0])
        var sketch = try row.map { try HyperLogLog($0.bytes) } ?? HyperLogLog()
        try workspace.spend(HyperLogLogFormat.registerCount)
        if hasDenseSource { try sketch.makeDense() }
        for (index, value) in union.values.enumerated() where value > 0 { _ = try raise(index, of: &sketch, to: value) }
        try save(sketch, replacing: row)
        reply(.ok)
    }

    private func merge(_ sketch: HyperLogLog, into union: inout Registers) throws {
        if sketch.isDense { try workspace.spend(HyperLogLogFormat.registerCount) }
        try sketch.merge(into: &union)
    }

    private func raise(_ index: Int, of sketch: inout HyperLogLog, to value: UInt8) throws -> Bool {
        // Updating a sparse sketch needs a linear scan, so charge half of the sketch's size to the work budget.
        try workspace.spend(sketch.isDense ? 8 : sketch.bytes.count / 2)
        return try sketch.raise(index, to: value)
    }

    private func save(_ sketch: HyperLogLog, replacing row: KeyRow?) throws {
        var sketch = sketch
        sketch.discardCachedCount()
        try setString(arguments[0], to: sketch.bytes, expiresAt: row?.expiresAt ?? 0)
        notice(.pfadd, arguments[0])
    }
}

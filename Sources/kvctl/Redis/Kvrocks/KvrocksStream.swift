import KVBase
import KVClient

/// Reads a stream of Kvrocks: its entries, then its state, and then its consumer groups.
struct KvrocksStream {
    let value: KvrocksValue

    func forEachItem(_ body: (StreamItem) throws -> Void) throws {
        func entries(from start: StreamID) throws -> RESPValue {
            try value.ask("XRANGE", "\(start) + COUNT \(KvrocksValue.pageElements)")
        }
        try forEachRow(width: 2, page: entries) { id, row in
            try body(.entry(id, fields: row[1].elements.map { try value.required($0.bytes)[...] }))
        }
        let info = try value.ask("XINFO STREAM")
        try body(
            .state(
                lastID: id(info[field: "last-generated-id"]),
                lastDeletedID: id(info[field: "max-deleted-entry-id"]),
                addedCount: value.number(info[field: "entries-added"])
            )
        )
        for group in try value.ask("XINFO GROUPS").elements { try read(group, body) }
    }

    private func read(_ group: RESPValue, _ body: (StreamItem) throws -> Void) throws {
        let name = try value.required(group[field: "name"]?.bytes)
        // Kvrocks's count of read entries can be too low, so the cluster is left to work out the lag.
        try body(.group(name[...], lastID: id(group[field: "last-delivered-id"]), readCount: nil))
        // Kvrocks 2.14 goes on to list the consumers of the following groups.
        let consumerCount = max(0, Int(try value.number(group[field: "consumers"])))
        for consumer in try value.ask("XINFO CONSUMERS", word: name).elements.prefix(consumerCount) {
            let (idle, own) = (consumer[field: "idle"], try value.required(consumer[field: "name"]?.bytes))
            let activeAt = try moment(ago: consumer[field: "inactive"] ?? idle)
            try body(.consumer(own[...], group: name[...], seenAt: moment(ago: idle), activeAt: activeAt))
        }
        func pending(from start: StreamID) throws -> RESPValue {
            try value.ask("XPENDING", word: name, "\(start) + \(KvrocksValue.pageElements)")
        }
        try forEachRow(width: 4, page: pending) { id, row in
            let (owner, time, count) = try (value.required(row[1].bytes), moment(ago: row[2]), value.number(row[3]))
            try body(.pending(id, group: name[...], consumer: owner[...], deliveredAt: time, deliveries: count))
        }
    }

    /// Pages through rows that begin with an id.
    private func forEachRow(
        width: Int,
        page: (StreamID) throws -> RESPValue,
        _ body: (StreamID, [RESPValue]) throws -> Void
    ) throws {
        var next: StreamID? = .zero
        while let start = next {
            let rows = try page(start).elements.map(\.elements)
            for row in rows {
                let id = try id(row.count == width ? row[0] : nil)
                try body(value.required(id >= start ? id : nil), row)
                next = id.next
            }
            if rows.count < KvrocksValue.pageElements { return }
        }
    }

    private func id(_ reply: RESPValue?) throws -> StreamID {
        try value.required(reply?.bytes.flatMap { StreamID(text: $0[...]) })
    }

    private func moment(ago reply: RESPValue?) throws -> Int64 {
        let age = try value.number(reply)
        return age < 0 ? 0 : max(0, Int64(wallClockMilliseconds()) - age)
    }
}

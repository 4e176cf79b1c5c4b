import KVBase
import KVRequests

struct TrackingOptions {
    /// The maximum number of prefixes for one client.
    ///
    /// A limit is needed because every changed key is compared with every prefix of every client.
    static let prefixesMax = 128

    var redirect: UInt64?
    /// The node of the client `redirect`, if it is another node.
    var redirectNode: NodeID?
    var isBroadcast = false
    var isOptIn = false
    var isOptOut = false
    var skipsOwnWrites = false
    var prefixes: [[UInt8]] = []

    /// Parses the arguments after ON or OFF.
    init(_ arguments: Arguments, keyBytesMax: Int) throws(RESPError) {
        var index = 3
        while index < arguments.count {
            let hasValue = index + 1 < arguments.count
            if arguments.matches(index, "REDIRECT"), hasValue {
                guard redirect == nil else { throw .own("ERR A client can only redirect to a single other client") }
                index += 1
                redirect = UInt64(clamping: try arguments.integer(index))
            } else if arguments.matches(index, "PREFIX"), hasValue {
                index += 1
                guard arguments[index].count <= keyBytesMax else {
                    throw .line("ERR the prefix is longer than any key; the limit is \(keyBytesMax) bytes")
                }
                prefixes.append(Array(arguments[index]))
                try checkPrefixCount()
            } else if arguments.matches(index, "BCAST") {
                isBroadcast = true
            } else if arguments.matches(index, "OPTIN") {
                isOptIn = true
            } else if arguments.matches(index, "OPTOUT") {
                isOptOut = true
            } else if arguments.matches(index, "NOLOOP") {
                skipsOwnWrites = true
            } else {
                throw .syntax
            }
            index += 1
        }
    }

    /// Checks that these tracking options are valid and compatible with the client's current options, and carries over
    /// the current prefixes.
    mutating func follow(_ present: TrackingOptions?) throws(RESPError) {
        let advice = "before disabling tracking for this client, and then re-enabling it with a different mode."
        guard isBroadcast || prefixes.isEmpty else {
            throw .own("ERR PREFIX option requires BCAST mode to be enabled")
        }
        if let present, present.isBroadcast != isBroadcast {
            throw .own("ERR You can't switch BCAST mode on/off \(advice)")
        }
        if isBroadcast, isOptIn || isOptOut { throw .own("ERR OPTIN and OPTOUT are not compatible with BCAST") }
        if isOptIn, isOptOut { throw .own("ERR You can't use both OPTIN and OPTOUT") }
        if let present, (isOptIn && present.isOptOut) || (isOptOut && present.isOptIn) {
            throw .own("ERR You can't switch OPTIN/OPTOUT mode \(advice)")
        }
        let kept = present?.prefixes ?? []
        for (index, prefix) in prefixes.enumerated() {
            try Self.checkOverlap(of: prefix, with: kept[...], "an existing")
            try Self.checkOverlap(of: prefix, with: prefixes[(index + 1)...], "another provided")
        }
        // BCAST without a prefix tracks all keys. Store only the empty prefix, which makes any others redundant.
        prefixes = isBroadcast && prefixes.isEmpty ? [[]] : kept + prefixes
        try checkPrefixCount()
    }

    private func checkPrefixCount() throws(RESPError) {
        guard prefixes.count <= Self.prefixesMax else {
            throw .line("ERR a client can track at most \(Self.prefixesMax) prefixes; use fewer and shorter ones")
        }
    }

    private static func checkOverlap(
        of prefix: [UInt8],
        with others: ArraySlice<[UInt8]>,
        _ kind: String
    ) throws(RESPError) {
        guard let other = others.first(where: { $0.starts(with: prefix) || prefix.starts(with: $0) }) else { return }
        let texts = [prefix, other].map { String(decoding: $0.prefix(128), as: UTF8.self) }
        throw .own(
            "ERR Prefix '\(texts[0])' overlaps with \(kind) prefix '\(texts[1])'. Prefixes for a single client must not overlap."
        )
    }
}

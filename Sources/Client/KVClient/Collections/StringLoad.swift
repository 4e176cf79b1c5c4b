import FoundationEssentials
import KVBase

/// Decides how a string is written back to a cluster; every import and undo uses it.
///
/// An ordinary string is one SET. A string of mostly zeros is one RESTORE, which the node stores in parts and without
/// the zeros. Both are atomic. If the node refuses one form for a reason that the other avoids, `alternative` has it.
package struct StringLoad: Sendable {
    private enum Value {
        case whole([UInt8])
        case sparse(SparseString)
    }

    private static let rangeBytesMax = 1 << 20

    private(set) var key: [UInt8]
    private let value: Value
    private(set) var expiry: KeyExpiry
    /// If false, an existing key is kept.
    package var replaces = true

    package init(key: [UInt8], _ string: [UInt8], expiry: KeyExpiry) {
        // The cluster's own keys must stay out of pages.
        let sparse = Database(of: key) == .system ? nil : SparseString(ifMostlyZeros: string)
        (self.key, value, self.expiry) = (key, sparse.map(Value.sparse) ?? .whole(string), expiry)
    }

    package init(key: [UInt8], _ string: SparseString, expiry: KeyExpiry) {
        let isSparse = string.isMostlyZeros && Database(of: key) != .system
        (self.key, value, self.expiry) = (key, isSparse ? .sparse(string) : .whole(string.whole), expiry)
    }

    var length: Int {
        switch value {
        case .whole(let string): string.count
        case .sparse(let string): string.length
        }
    }

    /// The load of the same string into a temporary key.
    func staged(as staged: StagedKey) -> StringLoad {
        var load = self
        (load.key, load.expiry, load.replaces) = (staged.name, .after(StagedKey.life), true)
        return load
    }

    /// Divides a string of over 512 MiB into that much and a BITFIELD; nil if no field reaches its last set bit.
    func splitAtHighestOffset() -> (head: StringLoad, tail: LoadCommands.Command)? {
        var head =
            switch value {
            case .whole(let string): SparseString(string)
            case .sparse(let string): string
            }
        let end = head.removeSuffix(from: Limits.stringBytesMax - 1)
        [end[0]].withUnsafeBytes { head.append($0, at: Limits.stringBytesMax - 1) }
        // The field starts with the head's last bit, and has at most 64 bits.
        let rest = end.dropFirst().reduce(UInt64(0)) { $0 << 8 | UInt64($1) } << (8 * (9 - end.count))
        guard rest & 1 == 0 else { return nil }
        let width = min(64, 8 * end.count - 7)
        let field = Int64(bitPattern: UInt64(end[0]) << 63 | rest >> 1) >> (64 - width)
        let tail = words("BITFIELD") + [key] + words("SET", "i\(width)", "\(UInt32.max)", "\(field)")
        return (StringLoad(key: key, head, expiry: expiry), tail)
    }

    package var command: LoadCommands.Command {
        switch value {
        case .whole(let string): setting(string)
        case .sparse(let string): restoring(string)
        }
    }

    /// The commands to try after a refusal of `command`, if any; only `KVClient.store` sends several safely.
    package func alternative(after code: String, _ message: String) -> [LoadCommands.Command]? {
        switch value {
        case .whole(let string):
            // SET judges the argument's length, whereas RESTORE accepts whatever APPEND and SETBIT can build.
            guard code == "ERR", message.contains("is over limits.value_bytes") else { return nil }
            let sparse = SparseString(string)
            return string.count <= Limits.valueBytesMax || sparse.storedBytes < string.count ? [restoring(sparse)] : nil
        case .sparse(let string):
            // The user may not run RESTORE, or the node is of an earlier release, whose RESTORE counts the zeros.
            guard ["NOPERM", "ERR", "EXECABORT"].contains(code), !message.contains("exceeds maximum allowed size"),
                replaces || string.length <= Limits.stringBytesDefault
            else { return nil }
            return commandsWithoutRestore
        }
    }

    var commandsWithoutRestore: [LoadCommands.Command] {
        switch value {
        case .whole(let string): return [setting(string)]
        case .sparse(let string):
            // With too many pages, an earlier release stops the transaction halfway, but refuses a SET cleanly.
            guard string.length > Limits.stringBytesDefault, string.storedBytes <= Limits.stringBytesDefault else {
                return [setting(string.whole)]
            }
            var commands = [words("DEL") + [key]]
            func write(_ bytes: [UInt8], at offset: Int) {
                commands.append([Array("SETRANGE".utf8), key, Array("\(offset)".utf8), bytes])
            }
            write([0], at: string.length - 1)
            for piece in string.pieces {
                for start in stride(from: 0, to: piece.bytes.count, by: Self.rangeBytesMax) {
                    write(Array(piece.bytes[start...].prefix(Self.rangeBytesMax)), at: piece.offset + start)
                }
            }
            return commands + LoadCommands(key: key, type: .string).expiring(expiry)
        }
    }

    private func setting(_ string: [UInt8]) -> LoadCommands.Command {
        var command = words("SET") + [key, string]
        if !replaces { command += words("NX") }
        switch expiry {
        case .keep: return command
        // PXAT refuses 0, which is as much in the past as 1.
        case .at(let milliseconds): return command + words("PXAT", "\(max(1, milliseconds))")
        case .after(let life): return command + words("PX", "\(life.milliseconds)")
        }
    }

    private func restoring(_ string: SparseString) -> LoadCommands.Command {
        var (time, options) = ("0", replaces ? words("REPLACE") : [])
        switch expiry {
        case .keep: break
        case .at(let milliseconds): (time, options) = ("\(max(1, milliseconds))", options + words("ABSTTL"))
        case .after(let life): time = "\(life.milliseconds)"
        }
        return [Array("RESTORE".utf8), key, Array(time.utf8), string.payload] + options
    }

    private func words(_ texts: String...) -> [[UInt8]] { texts.map { Array($0.utf8) } }
}

extension KeyExpiry {
    /// Whether the time may have passed on the cluster, whose clock can be a few seconds ahead.
    var mayHavePassed: Bool {
        guard case .at(let milliseconds) = self else { return false }
        return Double(milliseconds) / 1_000 <= Date().timeIntervalSince1970 + 5
    }

    /// The expiry of a copied key, where 0 means never.
    package init(copying milliseconds: UInt64) { self = milliseconds == 0 ? .keep : .at(milliseconds: milliseconds) }
}

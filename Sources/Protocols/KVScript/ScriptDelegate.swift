import KVBase

/// Implements the `redis.*` Lua functions that need the server.
package protocol ScriptDelegate: AnyObject {
    /// Puts one value into `reply`.
    ///
    /// - Returns: the steps that the request costs, or nil to interrupt the script.
    func answer(_ request: ScriptRequest, _ reply: ScriptReplyArena) -> Int?

    /// Whether to interrupt the script; asked every few milliseconds, even if the script makes no request.
    var isCancelled: Bool { get }
}

extension ScriptDelegate {
    package var isCancelled: Bool { false }
}

/// A script's request to its delegate.
///
/// SAFETY: the pointers are valid only until the delegate returns.
package struct ScriptRequest {
    package enum Kind {
        /// Runs the command in `words`.
        case command
        /// Returns 1 if the user may run the command in `words`, and 0 otherwise.
        case permission
        /// Returns the SHA-1 digest of its argument.
        case digest
        case log
        /// Registers a function; the arguments are its name, description and flags.
        case register
    }

    package let kind: Kind
    /// The request's arguments, each after its length as a varint.
    package let encoded: UnsafeRawBufferPointer
    /// The length of each argument; there is at least one argument.
    package let sizes: UnsafeBufferPointer<Int>
    /// Whether the script has asked for replies in RESP3.
    package let isRESP3: Bool

    /// The total length of the arguments.
    package var byteCount: Int { sizes.reduce(0, &+) }

    /// Copies of the arguments.
    package var words: [[UInt8]] {
        var end = 0
        return sizes.map { size in
            end += varintSize(UInt64(size)) + size
            return Array(encoded[(end - size)..<end])
        }
    }
}

/// Keeps the delegate's latest reply at a fixed address, where Lua reads it after the delegate has returned.
///
/// SAFETY: `storage` is owned by the arena, and only `resize` replaces it.
package final class ScriptReplyArena {
    enum Form {
        case resp, string
        case integer(Int64)
    }

    private static let keptBytes = 4 << 10

    private var storage = UnsafeMutableRawBufferPointer.allocate(byteCount: ScriptReplyArena.keptBytes, alignment: 1)
    private var count = 0
    private(set) var form = Form.resp

    deinit { storage.deallocate() }

    var bytes: UnsafeRawBufferPointer { UnsafeRawBufferPointer(start: storage.baseAddress, count: count) }

    /// Sets a reply that is encoded in RESP.
    package func set(_ reply: UnsafeRawBufferPointer) { keep(reply, as: .resp) }

    /// Sets a reply that Lua sees as a string.
    package func set(string: UnsafeRawBufferPointer) { keep(string, as: .string) }

    package func set(integer: Int64) { (form, count) = (.integer(integer), 0) }

    private func keep(_ text: UnsafeRawBufferPointer, as form: Form) {
        if text.count > storage.count { resize(to: text.count) }
        storage.copyMemory(from: text)
        (self.form, count) = (form, text.count)
    }

    /// Frees the memory of a long reply.
    func shrink() { if storage.count > Self.keptBytes { resize(to: Self.keptBytes) } }

    private func resize(to byteCount: Int) {
        storage.deallocate()
        (storage, count) = (.allocate(byteCount: byteCount, alignment: 1), 0)
    }
}

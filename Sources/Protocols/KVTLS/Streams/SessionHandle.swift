import CTLS
import NIOCore
import NIOSSL

/// A certificate with its key, and the rules for the sessions that use them.
///
/// SENDABLE: the context is not changed after `init`, and BoringSSL locks its session cache and ticket keys.
final class ContextHandle: @unchecked Sendable {
    /// The protocols that a listener chooses through ALPN, in its order of preference.
    enum Offer {
        case nothing
        case http2
        case http1OrHTTP2
    }

    fileprivate let pointer: OpaquePointer

    /// Takes files in PEM, and returns nil if they are unusable.
    ///
    /// Unless `authorities` is nil, the other side needs a certificate from one of them.
    init?(chain: [UInt8], key: [UInt8], authorities: [UInt8]?, offer: Offer, requiresForwardSecrecy: Bool) {
        let ciphers = defaultCipherSuites + (requiresForwardSecrecy ? ":!kRSA" : "")
        guard let made = kv_tls_context_new(ciphers, chain, chain.count, key, key.count) else { return nil }
        pointer = made
        if offer != .nothing { kv_tls_context_offer_http2(made, offer == .http1OrHTTP2) }
        if let authorities, !kv_tls_context_require(made, authorities, authorities.count) { return nil }
    }

    deinit { kv_tls_context_free(pointer) }

    /// Whether this context accepts its own certificate chain, in a handshake in memory.
    var trustsItself: Bool {
        let client = SessionHandle(self, isDialing: true)
        let server = SessionHandle(self, isDialing: false)
        var bytes = ByteBuffer()
        while client.shakeHands(&bytes) != .failed {
            bytes = client.takePendingOutput()
            guard bytes.readableBytes > 0 else { return false }
            let status = server.shakeHands(&bytes)
            guard status == .incomplete else { return status == .done }
            bytes = server.takePendingOutput()
        }
        return false
    }
}

package struct SessionError: Error, CustomStringConvertible {
    static let disconnected = Self(code: nil)

    /// BoringSSL's name for the error; nil if the connection closed during the handshake.
    package let code: String?

    package var description: String { code ?? "the connection closed during the handshake" }
}

/// The TLS state of one connection, without any I/O.
///
/// SAFETY: only this value has the pointer. The C functions keep no pointer to a buffer, and stay within the given
/// counts. The bytes that they return are copied before the next call.
struct SessionHandle: ~Copyable {
    private let pointer: OpaquePointer

    init(_ context: ContextHandle, isDialing: Bool, serverName: String? = nil) {
        let made = withExtendedLifetime(context) { kv_tls_new(context.pointer, isDialing, serverName) }
        guard let made else { preconditionFailure("there is no memory for a TLS session") }
        pointer = made
    }

    deinit { kv_tls_free(pointer) }

    /// The usual upper bound for the records of `count` bytes; the first ones may also carry session tickets.
    static func encryptedBytes(for count: Int) -> Int {
        count + (count / KV_TLS_RECORD_BYTES_MAX + 1) * KV_TLS_OVERHEAD_BYTES_MAX
    }

    /// Continues the handshake, and leaves the records that follow it in `input`.
    func shakeHands(_ input: inout ByteBuffer) -> KVTLSStatus {
        let result = input.withUnsafeReadableBytes { kv_tls_handshake(pointer, $0.baseAddress, $0.count) }
        input.moveReaderIndex(forwardBy: result.count)
        return result.status
    }

    /// Appends the plaintext of the complete records, and keeps an incomplete one.
    func decrypt(_ input: borrowing ByteBuffer, into plain: inout ByteBuffer) -> KVTLSStatus {
        var status = KVTLSStatus.failed
        input.withUnsafeReadableBytes { input in
            _ = plain.writeWithUnsafeMutableBytes(minimumWritableBytes: input.count + KV_TLS_RECORD_BYTES_MAX) { room in
                let result = kv_tls_decrypt(pointer, input.baseAddress, input.count, room.baseAddress, room.count)
                status = result.status
                return result.count
            }
        }
        return status
    }

    /// An upper bound on the input that `decrypt` has kept.
    var keptInputBytes: Int { kv_tls_has_partial_record(pointer) ? KV_TLS_RECORD_BYTES_MAX : 0 }

    /// Appends the records for `plain`.
    func encrypt(_ plain: borrowing ByteBuffer, into records: inout ByteBuffer) -> KVTLSStatus {
        var result = kv_tls_result()
        plain.withUnsafeReadableBytes { plain in
            _ = records.writeWithUnsafeMutableBytes(minimumWritableBytes: Self.encryptedBytes(for: plain.count)) {
                result = kv_tls_encrypt(pointer, plain.baseAddress, plain.count, $0.baseAddress, $0.count)
                return result.count
            }
        }
        if result.has_pending_output { records.writeImmutableBuffer(takePendingOutput()) }
        return result.status
    }

    /// Returns `close_notify`; call this at most once, after the handshake.
    func end() -> ByteBuffer {
        kv_tls_end(pointer)
        return takePendingOutput()
    }

    /// The handshake messages and alerts that have to be sent.
    func takePendingOutput() -> ByteBuffer {
        defer { kv_tls_drop_pending_output(pointer) }
        let output = kv_tls_pending_output(pointer)
        return ByteBuffer(bytes: UnsafeRawBufferPointer(start: output.bytes, count: output.count))
    }

    var failure: SessionError { SessionError(code: String(cString: kv_tls_failure(pointer))) }

    /// Whether a later theft of the private key leaves this session secret; valid after the handshake.
    var hasForwardSecrecy: Bool { kv_tls_has_forward_secrecy(pointer) }

    /// The other side's certificate, which is verified only if the handshake is complete.
    var peerCertificate: NIOSSLCertificate? {
        let found = kv_tls_peer_certificate(pointer)
        guard found.count > 0 else { return nil }
        // The handshake has parsed these bytes with the same library.
        return try? NIOSSLCertificate(
            bytes: Array(UnsafeBufferPointer(start: found.bytes, count: found.count)),
            format: .der
        )
    }

    /// The last common name of `peerCertificate` in UTF-8; empty if there is none that could be a host name.
    var peerCommonName: [UInt8] {
        [UInt8](unsafeUninitializedCapacity: 256) { $1 = kv_tls_peer_common_name(pointer, $0.baseAddress, $0.count) }
    }
}

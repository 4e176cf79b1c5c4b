enum HandshakeFailure {
    case plaintext
    case timedOut
    case failed(SessionError)

    /// BoringSSL's name for the error, such as `TLSV1_ALERT_UNKNOWN_CA`.
    var code: String? { if case .failed(let error) = self { error.code } else { nil } }

    /// One of a few fixed texts for operators.
    var cause: String {
        switch (self, code) {
        case (.plaintext, _): "the client sent plaintext; have it connect with TLS"
        case (.timedOut, _): "the client did not finish in time; check the network"
        case (_, nil): "the client disconnected; check that it trusts this node's certificate"
        case (_, "PEER_DID_NOT_RETURN_A_CERTIFICATE"):
            "the client sent no certificate; give it one from etcd.client_ca, with an RSA, ECDSA or Ed25519 key"
        case (_, "NO_SHARED_CIPHER"): "the client offers no cipher that this node accepts; enable ECDHE in the client"
        case (_, "CERTIFICATE_VERIFY_FAILED"):
            "the client's certificate was refused; it must come from etcd.client_ca, be valid now, and allow clientAuth"
        case (_, "TLSV1_ALERT_UNKNOWN_CA"), (_, "SSLV3_ALERT_BAD_CERTIFICATE"), (_, "SSLV3_ALERT_CERTIFICATE_UNKNOWN"),
            (_, "SSLV3_ALERT_CERTIFICATE_EXPIRED"), (_, "TLSV1_ALERT_DECRYPT_ERROR"):
            "the client refused this node's certificate; check the client's CA, the host name and the expiry"
        default: "check that the client supports TLS 1.2 or 1.3, and trusts this node's certificate"
        }
    }
}

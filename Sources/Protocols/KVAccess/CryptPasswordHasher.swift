import CLibCrypt
import KVService

/// Hashes passwords with yescrypt through crypt(3).
///
/// Each hash takes 16 MiB and tens of milliseconds to compute. It records its method and cost, so hashes made with
/// other settings still verify.
package struct CryptPasswordHasher: PasswordHashing {
    private static let method = "$y$"
    private static let saltBytes = 32
    /// The size of `struct crypt_data` according to crypt.h; its arrays are too long for Swift to import.
    private static let dataBytes = 32_768

    private let costs: UInt

    /// A cost of 0 selects the method's default; tests pass other costs.
    package init(costs: UInt = 0) { self.costs = costs }

    package func hash(_ password: [UInt8]) -> String? {
        var random = SystemRandomNumberGenerator()
        let salt = (0..<Self.saltBytes).map { _ in CChar(bitPattern: UInt8.random(in: 0...255, using: &random)) }
        var setting = [CChar](repeating: 0, count: Int(CRYPT_GENSALT_OUTPUT_SIZE))
        guard crypt_gensalt_rn(Self.method, costs, salt, CInt(salt.count), &setting, CInt(setting.count)) != nil else {
            return nil
        }
        return compute(password, setting)
    }

    package func verify(_ password: [UInt8], against hash: String) -> Bool {
        let setting = hash.utf8.map { CChar(bitPattern: $0) } + [0]
        guard let computed = compute(password, setting) else { return false }
        return isEqualInConstantTime(Array(computed.utf8), Array(hash.utf8))
    }

    /// Runs crypt(3), and returns nil if it fails.
    ///
    /// The `setting` argument holds the method, cost and salt. An existing hash is also a valid setting, because every
    /// hash starts with these three fields.
    private func compute(_ password: [UInt8], _ setting: [CChar]) -> String? {
        guard !password.contains(0), password.count <= AccessLimits.passwordBytesMax else { return nil }
        let phrase = password.map { CChar(bitPattern: $0) } + [0]
        // crypt(3) erases the secrets in this scratch space itself.
        var data = [UInt8](repeating: 0, count: Self.dataBytes)
        return data.withUnsafeMutableBytes { data in
            crypt_rn(phrase, setting, data.baseAddress, CInt(data.count)).map { String(cString: $0) }
        }
    }
}

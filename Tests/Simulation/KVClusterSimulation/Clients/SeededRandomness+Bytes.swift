import KVSimulation

extension SeededRandomness {
    /// Bytes that cannot be compressed.
    ///
    /// Tests draw millions of them, so the loop belongs in this module, which is optimized.
    func bytes(count: Int) -> [UInt8] { (0..<count).map { _ in UInt8(truncatingIfNeeded: next()) } }
}

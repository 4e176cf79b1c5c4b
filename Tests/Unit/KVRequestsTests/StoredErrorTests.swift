import KVRequests
import Testing

@Suite struct StoredErrorTests {
    /// Do not update these texts: StoredErrors.swift says why.
    @Test(arguments: [
        (Decision.Failure.isRead.error, "a read stands in the log"),
        (Decision.Failure.keepsExpiry.error, "an expire that keeps the expiry changes nothing"),
        (Decision.Failure.expiryTooFar.error, "the expiry is past what 63 bits of milliseconds hold"),
        (Decision.Failure.notAnInteger.error, "the value is not a decimal number of 64 bits"),
        (Decision.Failure.sumTooLarge(1, 2).error, "1 and 2 together leave 64 bits"),
        (Decision.Failure.valueTooLong(3).error, "a value of 3 bytes, over 16777216"),
        (Decision.Failure.notADecimal.error, "the value is not a decimal number below 10^21"),
        (Decision.Failure.decimalTooLarge.error, "the sum is not below 10^21"),
        (Decision.Failure.isCompound.error, "this request is not one of a single key"),
        (ServiceError.repliesTooLong, "the transaction's replies are over 16777216 bytes; nothing is done"),
        (
            ServiceError.replyNotKept(bytes: 4),
            "the request was done once; its reply of 4 bytes was too long to be kept for a retry"
        ),
        (
            ServiceError(.tooLarge, "why").failingTransaction(at: 5),
            "request 5 of the transaction failed, nothing was done: why"
        ),
    ])
    func `an error that replicas store has the words of the first release`(error: ServiceError, text: String) {
        #expect(error.message == text)
    }
}

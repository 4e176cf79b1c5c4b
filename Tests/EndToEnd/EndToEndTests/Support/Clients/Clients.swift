import KVHistoryClient

// These clients are defined in KVHistoryClient, so that kvchaos can use them too.

typealias Socket = KVHistoryClient.Socket
typealias RESPConnection = KVHistoryClient.RESPConnection
typealias HistoryClient = KVHistoryClient.HistoryClient

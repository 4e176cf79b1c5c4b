import SwiftProtobuf

extension EtcdMethod {
    static let all: [EtcdMethod] = [
        EtcdMethod(
            "/etcdserverpb.KV/Range",
            "kv/range",
            types: (Etcdserverpb_RangeRequest.self, Etcdserverpb_RangeResponse.self),
            .unary(KeyspaceCalls.range)
        ),
        EtcdMethod(
            "/etcdserverpb.KV/Put",
            "kv/put",
            types: (Etcdserverpb_PutRequest.self, Etcdserverpb_PutResponse.self),
            .unary(KeyspaceCalls.put)
        ),
        EtcdMethod(
            "/etcdserverpb.KV/DeleteRange",
            "kv/deleterange",
            types: (Etcdserverpb_DeleteRangeRequest.self, Etcdserverpb_DeleteRangeResponse.self),
            .unary(KeyspaceCalls.delete)
        ),
        EtcdMethod(
            "/etcdserverpb.KV/Txn",
            "kv/txn",
            types: (Etcdserverpb_TxnRequest.self, Etcdserverpb_TxnResponse.self),
            .unary(KeyspaceCalls.transaction)
        ),
        EtcdMethod(
            "/etcdserverpb.KV/Compact",
            "kv/compaction",
            types: (Etcdserverpb_CompactionRequest.self, Etcdserverpb_CompactionResponse.self),
            .unary(KeyspaceCalls.compact)
        ),
        EtcdMethod(
            "/etcdserverpb.Watch/Watch",
            "watch",
            types: (Etcdserverpb_WatchRequest.self, Etcdserverpb_WatchResponse.self),
            .duplex(WatchCall.init)
        ),
        EtcdMethod(
            "/etcdserverpb.Lease/LeaseGrant",
            "lease/grant",
            types: (Etcdserverpb_LeaseGrantRequest.self, Etcdserverpb_LeaseGrantResponse.self),
            .unary(KeyspaceCalls.grant)
        ),
        EtcdMethod(
            "/etcdserverpb.Lease/LeaseRevoke",
            "lease/revoke",
            "kv/lease/revoke",
            types: (Etcdserverpb_LeaseRevokeRequest.self, Etcdserverpb_LeaseRevokeResponse.self),
            .unary(KeyspaceCalls.revoke)
        ),
        EtcdMethod(
            "/etcdserverpb.Lease/LeaseKeepAlive",
            "lease/keepalive",
            types: (Etcdserverpb_LeaseKeepAliveRequest.self, Etcdserverpb_LeaseKeepAliveResponse.self),
            .duplex(KeepAliveCall.init)
        ),
        EtcdMethod(
            "/etcdserverpb.Lease/LeaseTimeToLive",
            "lease/timetolive",
            "kv/lease/timetolive",
            types: (Etcdserverpb_LeaseTimeToLiveRequest.self, Etcdserverpb_LeaseTimeToLiveResponse.self),
            .unary(KeyspaceCalls.timeToLive)
        ),
        EtcdMethod(
            "/etcdserverpb.Lease/LeaseLeases",
            "lease/leases",
            "kv/lease/leases",
            types: (Etcdserverpb_LeaseLeasesRequest.self, Etcdserverpb_LeaseLeasesResponse.self),
            .unary(KeyspaceCalls.leases)
        ),
        EtcdMethod(
            "/etcdserverpb.Cluster/MemberList",
            "cluster/member/list",
            types: (Etcdserverpb_MemberListRequest.self, Etcdserverpb_MemberListResponse.self),
            .unary(ClusterCalls.members)
        ),
        EtcdMethod(
            "/etcdserverpb.Maintenance/Status",
            "maintenance/status",
            types: (Etcdserverpb_StatusRequest.self, Etcdserverpb_StatusResponse.self),
            .unary(ClusterCalls.status)
        ),
        EtcdMethod(
            "/etcdserverpb.Maintenance/Alarm",
            "maintenance/alarm",
            types: (Etcdserverpb_AlarmRequest.self, Etcdserverpb_AlarmResponse.self),
            .unary(ClusterCalls.alarm)
        ),
        EtcdMethod(
            "/etcdserverpb.Maintenance/Defragment",
            "maintenance/defragment",
            types: (Etcdserverpb_DefragmentRequest.self, Etcdserverpb_DefragmentResponse.self),
            .unary(ClusterCalls.defragment)
        ),
        // `SnapshotCall` encodes its responses itself, and only the JSON gateway would need their type.
        EtcdMethod(
            "/etcdserverpb.Maintenance/Snapshot",
            types: (Google_Protobuf_Empty.self, Google_Protobuf_Empty.self),
            .following(SnapshotCall.save)
        ),
        EtcdMethod(
            "/etcdserverpb.Auth/AuthStatus",
            "auth/status",
            types: (Etcdserverpb_AuthStatusRequest.self, Etcdserverpb_AuthStatusResponse.self),
            needsLogin: false,
            .unary(ClusterCalls.authStatus)
        ),
        EtcdMethod(
            "/etcdserverpb.Auth/Authenticate",
            "auth/authenticate",
            types: (Etcdserverpb_AuthenticateRequest.self, Etcdserverpb_AuthenticateResponse.self),
            needsLogin: false,
            .unary(ClusterCalls.authenticate)
        ),
        EtcdMethod(
            "/v3lockpb.Lock/Lock",
            "lock/lock",
            types: (V3lockpb_LockRequest.self, V3lockpb_LockResponse.self),
            .unary(RecipeCalls.lock)
        ),
        EtcdMethod(
            "/v3lockpb.Lock/Unlock",
            "lock/unlock",
            types: (V3lockpb_UnlockRequest.self, V3lockpb_UnlockResponse.self),
            .unary(RecipeCalls.unlock)
        ),
        EtcdMethod(
            "/v3electionpb.Election/Campaign",
            "election/campaign",
            types: (V3electionpb_CampaignRequest.self, V3electionpb_CampaignResponse.self),
            .unary(RecipeCalls.campaign)
        ),
        EtcdMethod(
            "/v3electionpb.Election/Proclaim",
            "election/proclaim",
            types: (V3electionpb_ProclaimRequest.self, V3electionpb_ProclaimResponse.self),
            .unary(RecipeCalls.proclaim)
        ),
        EtcdMethod(
            "/v3electionpb.Election/Leader",
            "election/leader",
            types: (V3electionpb_LeaderRequest.self, V3electionpb_LeaderResponse.self),
            .unary(RecipeCalls.leader)
        ),
        EtcdMethod(
            "/v3electionpb.Election/Observe",
            "election/observe",
            types: (V3electionpb_LeaderRequest.self, V3electionpb_LeaderResponse.self),
            .following(RecipeCalls.observe)
        ),
        EtcdMethod(
            "/v3electionpb.Election/Resign",
            "election/resign",
            types: (V3electionpb_ResignRequest.self, V3electionpb_ResignResponse.self),
            .unary(RecipeCalls.resign)
        ),
        EtcdMethod(
            "/grpc.health.v1.Health/Check",
            types: (HealthCall.Request.self, HealthCall.Response.self),
            needsLogin: false,
            .unary(HealthCall.check)
        ),
        EtcdMethod(
            "/grpc.health.v1.Health/Watch",
            types: (HealthCall.Request.self, HealthCall.Response.self),
            needsLogin: false,
            .following(HealthCall.watch)
        ),
    ]
}

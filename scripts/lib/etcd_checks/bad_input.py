"""Send oversized, malformed and greedy requests to one node, which must keep serving within its memory limit."""

import contextlib
import socket
import struct
from random import Random

from benchmark.figure import JSON
from benchmark.testbed import connect
from check_steps import CheckError, expect, say
from etcd_checks.client import (
    EVERYTHING,
    INTERNAL,
    INVALID_ARGUMENT,
    RESOURCE_EXHAUSTED,
    GatewayClient,
    GRPCClient,
    encoded,
    grpc_path,
    revision_of,
)
from etcd_checks.secured import SecuredCluster, check_wrong_authorities
from etcd_checks.trial import Trial
from http2_frames import DATA, END_HEADERS, END_STREAM, HEADERS, PREFACE, SETTINGS, WINDOW, call_headers, frame, message
from process_usage import peak_resident_bytes

MEMORY_MIB, RESPONSE_MIB = 1_024, 256
# More than the memory, so a node that held all events or all values would fail.
DATA_MIB = 1_536
DEPTH, WATCHES, LEASE_KEYS = 1_000, 10_000, 1_000_000
TRANSACTION_PUTS = 125


def length_delimited(number: int, body: bytes) -> bytes:
    """Encodes a field, because the protobuf library refuses to nest messages deeply."""
    head, rest = [number << 3 | 2], len(body)
    while rest >= 0x80:
        head.append(rest & 0x7F | 0x80)
        rest >>= 7
    return bytes([*head, rest]) + body


def opening_of(method: str, settings: bytes = b"") -> bytes:
    return PREFACE + frame(SETTINGS, 0, 0, settings) + frame(HEADERS, END_HEADERS, 1, call_headers(grpc_path(method)))


def refusal(answer: JSON, *codes: int) -> str:
    if answer.get("code") not in codes or not answer.get("message"):
        raise CheckError(f"expected a refusal with a code of {codes}, but got {str(answer)[:300]}")
    return str(answer["message"])


class Cases:
    """Each case returns its outcome in a few words."""

    def __init__(self, trial: Trial) -> None:
        self.trial, self.random = trial, Random(trial.options.seed)
        self.response_mib = min(RESPONSE_MIB, max(16, self.scaled(RESPONSE_MIB)))
        settings = {"memory.limit": f"{MEMORY_MIB}MiB", "etcd.response_bytes": f"{self.response_mib}MiB"}
        self.node = trial.kv(1, settings).nodes[0]
        self.client, self.gateway = self.new_client(), GatewayClient(self.node.etcd)

    def new_client(self) -> GRPCClient:
        return self.trial.enter_context(contextlib.closing(GRPCClient(self.node.etcd)))

    def scaled(self, count: int) -> int:
        return int(count * self.trial.options.scale)

    def oversized_requests(self) -> str:
        for client in (self.client, self.gateway):
            text = refusal(client.call("Put", {"key": b"k", "value": bytes(1_600_000)}), INVALID_ARGUMENT)
            expect("the refusal", text, "etcdserver: request is too large")
            refusal(client.call("Put", {"key": bytes(100_000)}), INVALID_ARGUMENT)
            huge = {"key": b"k", "value": bytes(max(4, self.scaled(100)) << 20)}
            refusal(client.call("Put", huge), INVALID_ARGUMENT, RESOURCE_EXHAUSTED)
        return text

    def deeply_nested_transactions(self) -> str:
        nested = b""
        for _ in range(DEPTH):
            nested = length_delimited(2, length_delimited(4, nested))
        text = b'{"success":[{"request_txn":' * DEPTH + b"{}" + b"}]}" * DEPTH
        refusal(self.gateway.call("Txn", text), INVALID_ARGUMENT)
        # The deepest transaction that etcd accepts must not overflow a stack.
        deepest = b'{"success":[{"request_txn":' * 127 + b"{}" + b"}]}" * 127
        expect("`succeeded` at a depth of 128", self.gateway.call("Txn", deepest).get("succeeded"), True)
        return refusal(self.client.call("Txn", nested), INVALID_ARGUMENT)

    def malformed_json(self) -> str:
        bodies = [b"{", b"[]", b"\xff\xfe", b'{"key":7}', b'{"key":"!"}', b'{"key":"YQ==","lease":"x"}',
                  b'{"key":"YQ==","lease":1e99}', b'{"key":"\\ud800"}', b'{"unknown":' + b"[" * 100_000,
                  b'{"unknown":' * 20_000]
        for body in bodies:
            refusal(answer := self.gateway.call("Put", body), INVALID_ARGUMENT)
            expect("the HTTP status", answer["status"], 400)
        return f"{len(bodies)} bodies were refused"

    def malformed_frames(self) -> str:
        for body in (b"\x0a\x7fshort", b"\xff" * 20, b"\x0a\xff\xff\xff\xff\x0f", b"\x7b" * 100_000):
            refusal(self.client.call("Range", body), INVALID_ARGUMENT, INTERNAL)
        opening, read = opening_of("Range"), message(encoded("Range", {"key": b"k"}))
        tails = [frame(DATA, END_STREAM, 1, body) for body in (b"\0\xff\xff\xff\xff", b"\1" + read[1:], read[:-1])]
        tails += [frame(DATA, 0, 0, read), frame(DATA, 0, 1, read * 2), frame(HEADERS, END_HEADERS, 3, b"\xff" * 99),
                  frame(WINDOW, 0, 1, b"\x7f\xff\xff\xff"), frame(SETTINGS, 0, 0, b"odd"), b"\xff" * 9]
        inputs = [opening + tail for tail in tails] + [self.random.randbytes(size) for size in (1, 24, 70_000)]
        inputs.append(b"POST /v3/kv/range HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\nnot a length\r\n")
        for _ in range(self.scaled(2_000)):
            damaged = bytearray(opening + frame(DATA, END_STREAM, 1, read))
            damaged[self.random.randrange(len(damaged))] = self.random.randrange(256)
            inputs.append(bytes(damaged))
        for data in inputs:
            with connect(self.node.etcd) as link:
                with contextlib.suppress(OSError):
                    link.sendall(data)
                    link.shutdown(socket.SHUT_WR)
                with contextlib.suppress(ConnectionError):
                    while link.recv(1 << 16):
                        pass
        return f"{len(inputs):,} connections ended"

    def many_watches(self) -> str:
        count, request = self.scaled(WATCHES), {"create_request": {"key": b"watched"}}
        with contextlib.closing(self.client.stream("Watch", request)) as stream:
            for _ in range(count - 1):
                stream.send(request)
            created = {stream.next().get("watch_id") for _ in range(count)}
            expect("the number of watches", len(created), count)
            # The copies of this one event are together larger than the memory.
            self.client.must("Put", key=b"watched", value=bytes((DATA_MIB << 20) // WATCHES))
            notified = {answer.get("watch_id") for _ in range(count) if "events" in (answer := stream.next())}
            expect("the set of watches without the event", created - notified, set())
        return f"{count:,} watches got the event"

    def lease_with_many_keys(self) -> str:
        lease, count, outcome = int(self.client.must("LeaseGrant", TTL=3_600)["ID"]), 0, "none was refused"
        while count < self.scaled(LEASE_KEYS):
            keys = (b"leased/%d" % (count + index) for index in range(TRANSACTION_PUTS))
            puts = [{"request_put": {"key": key, "lease": lease}} for key in keys]
            if "code" in (answer := self.client.call("Txn", {"success": puts})):
                outcome = refusal(answer, RESOURCE_EXHAUSTED)
                break
            count += TRANSACTION_PUTS
        attached = self.client.must("LeaseTimeToLive", ID=lease, keys=True)
        expect("the number of the lease's keys", len(attached["keys"]), count)
        self.client.must("LeaseRevoke", ID=lease)
        left = self.client.must("Range", key=b"leased/", range_end=b"leased0", count_only=True)
        expect("the count and the revision", (left.get("count"), revision_of(left)), (None, revision_of(attached) + 1))
        return f"{count:,} keys were attached and revoked; {outcome}"

    def watches_that_never_read(self) -> str:
        first = revision_of(self.client.must("Range", key=b"k")) + 1
        request = {"create_request": {**EVERYTHING, "start_revision": first}}
        # One client is held back by HTTP/2's flow control, and the others only by TCP's.
        for window in (1 << 16, (1 << 31) - (1 << 16)):
            opening = opening_of("Watch", struct.pack(">HI", 4, window)) + frame(WINDOW, 0, 0, window.to_bytes(4))
            link = self.trial.enter_context(connect(self.node.etcd))
            link.sendall(opening + frame(DATA, 0, 1, message(encoded("Watch", request))))
        self.trial.callback(self.gateway.post("Watch", request).close)
        count, value = max(self.response_mib + 4, self.scaled(DATA_MIB)), self.random.randbytes(1 << 20)
        for number in range(count):
            self.client.must("Put", key=b"large/%d" % number, value=value)
        revisions: list[int] = []
        with contextlib.closing(self.client.stream("Watch", request)) as stream:
            while len(revisions) < count:
                revisions += [int(event["kv"]["mod_revision"]) for event in stream.next().get("events", [])]
        expect("the list of revisions", revisions, list(range(first, first + count)))
        return f"{count:,} MiB were written, and a later watch got them all"

    def range_over_everything(self) -> str:
        """Reads the data of the case before."""
        refusal(self.gateway.call("Range", EVERYTHING), RESOURCE_EXHAUSTED)
        if self.scaled(DATA_MIB) > RESPONSE_MIB:
            refusal(self.client.call("Range", {**EVERYTHING, "sort_target": "VALUE"}), RESOURCE_EXHAUSTED)
            refusal(self.client.call("Txn", {"success": [{"request_range": EVERYTHING}]}), RESOURCE_EXHAUSTED)
            refusal(self.client.call("DeleteRange", {**EVERYTHING, "prev_kv": True}), RESOURCE_EXHAUSTED)
        listed = self.client.must("Range", **EVERYTHING, keys_only=True)
        expect("the number of listed keys", len(listed["kvs"]), int(listed["count"]))
        page = {"key": b"large/", "range_end": b"large0", "limit": self.response_mib // 2}
        for client in (self.client, self.gateway):
            expect("the number of keys in a long page", len(client.call("Range", page)["kvs"]), page["limit"])
        # At full scale, these responses do not fit into one read.
        count = self.response_mib * 3 // 4
        newest = {**page, "limit": count, "sort_order": "DESCEND", "sort_target": "MOD"}
        for client in (self.client, self.gateway):
            revisions = [int(pair["mod_revision"]) for pair in client.call("Range", newest)["kvs"]]
            expect("the revisions in a sorted page", revisions, [revision_of(listed) - 1 - n for n in range(count)])
        (inner,) = self.client.must("Txn", success=[{"request_range": {**page, "limit": count}}])["responses"]
        expect("the number of keys in a transaction's page", len(inner["response_range"]["kvs"]), count)
        return refusal(self.client.call("Range", EVERYTHING), RESOURCE_EXHAUSTED)


def check(trial: Trial) -> None:
    cases = Cases(trial)
    for case in (cases.oversized_requests, cases.deeply_nested_transactions, cases.malformed_json,
                 cases.malformed_frames, cases.many_watches, cases.lease_with_many_keys,
                 cases.watches_that_never_read, cases.range_over_everything):
        say(f"  {case.__name__.replace('_', ' ')}")
        outcome = case()
        cases.new_client().must("Put", key=b"serving")
        peak_mib = peak_resident_bytes(cases.node.pid) >> 20
        say(f"    {outcome} (peak memory {peak_mib:,} MiB)")
        if peak_mib > MEMORY_MIB:
            raise CheckError(f"the node exceeded its memory limit of {MEMORY_MIB:,} MiB")
    # A quick run leaves this case to the part `secured`.
    if not trial.options.is_quick:
        check_wrong_authorities(SecuredCluster(trial, needs_certificates=True))
        say("  certificates of other authorities are refused")

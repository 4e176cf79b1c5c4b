"""Send each call to kv and to etcd, and record where the answers differ."""

import re
import reprlib
from collections import Counter
from dataclasses import dataclass, field

from benchmark.figure import JSON
from check_steps import CheckError, say
from etcd_checks import differences
from etcd_checks.client import GatewayClient, GRPCClient, Stream, revision_of
from etcd_checks.random_requests import RandomRequests

BRIEF = reprlib.Repr()
BRIEF.maxlevel, BRIEF.maxdict, BRIEF.maxlist, BRIEF.maxstring = 16, 16, 12, 100


@dataclass
class Tally:
    answers: Counter[str] = field(default_factory=Counter)
    refusals: Counter[str] = field(default_factory=Counter)
    mismatches: Counter[str] = field(default_factory=Counter)


class Pair:
    """In every list of two, kv comes first."""

    def __init__(self, kv_ports: list[int], etcd_port: int, random: RandomRequests, tally: Tally) -> None:
        self.kv_ports, self.random, self.tally = kv_ports, random, tally
        self.channels = {port: GRPCClient(port) for port in (*kv_ports, etcd_port)}
        self.ports = [kv_ports[0], etcd_port]
        self.is_json = self.is_camel_case = False

    def close(self) -> None:
        for channel in self.channels.values():
            channel.close()

    @property
    def clients(self) -> list[GRPCClient | GatewayClient]:
        if self.is_json:
            return [GatewayClient(port, is_camel_case=self.is_camel_case) for port in self.ports]
        return [self.channels[port] for port in self.ports]

    def choose_transport(self) -> None:
        self.is_json, self.is_camel_case = self.random.chance(0.3), self.random.chance(0.5)

    def choose_node(self) -> None:
        self.ports[0] = self.random.choice(self.kv_ports)
        # Serializable reads may be stale until this node has returned the present revision.
        self.check_revisions()

    def check_revisions(self) -> None:
        ours, theirs = (revision_of(self.channels[port].must("Range", key=b"a")) for port in self.ports)
        if ours != theirs:
            raise CheckError(f"the stores have diverged: kv is at revision {ours}, and etcd at {theirs}")

    def call(self, method: str, request: JSON) -> JSON:
        return self.compare(method, request, [client.call(method, request) for client in self.clients])

    def streams(self, method: str, request: JSON) -> list[Stream]:
        return [client.stream(method, request) for client in self.clients]

    def compare(self, method: str, request: JSON, answers: list[JSON]) -> JSON:
        """Returns etcd's answer. Each kind of mismatch is printed once, and the run continues to find other kinds."""
        for answer in answers:
            differences.mask(method, answer)
        ours, theirs = answers
        self.tally.answers[method] += 1
        if "code" in theirs:
            self.tally.refusals[theirs["message"]] += 1
        self.random.present = max(self.random.present, int(theirs.get("header", {}).get("revision", 0)))
        for path, our, their in differences.mismatches(ours, theirs):
            kind = method + re.sub(r".*\]", "", path)
            if not self.tally.mismatches[kind]:
                say(f"  {method}{path} differs at revision {self.random.present}, compacted {self.random.compacted}")
                for name, value in (("JSON" if self.is_json else "gRPC", request), ("kv", our), ("etcd", their)):
                    say(f"    {name}: {BRIEF.repr(value)}")
            self.tally.mismatches[kind] += 1
        if ours != theirs:
            self.check_revisions()
        return theirs

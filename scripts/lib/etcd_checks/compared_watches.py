"""Watches that stay open on both stores while other calls change the keys."""

from collections import defaultdict, deque

from benchmark.figure import JSON
from check_steps import CheckError
from etcd_checks.client import Stream, revision_of
from etcd_checks.differences import comparable_events
from etcd_checks.pair import Pair

NO_PUT, NO_DELETE = 0, 1
WATCHES_MAX = 5


def id_of(answer: JSON) -> int:
    return int(answer.get("watch_id", 0))


class Inbox:
    """Sorts a stream's messages. How revisions are grouped into messages depends on timing, and is not compared."""

    def __init__(self, stream: Stream) -> None:
        self.stream = stream
        self.events: dict[int, list[JSON]] = defaultdict(list)
        self.completed: dict[int, int] = defaultdict(int)
        self.notices: deque[JSON] = deque()

    def read(self) -> None:
        answer = self.stream.next()
        if "events" not in answer:
            self.notices.append(answer)
            return
        watch, revisions = id_of(answer), [int(event["kv"]["mod_revision"]) for event in answer["events"]]
        if revisions[0] <= self.completed[watch] or revisions[-1] > revision_of(answer):
            raise CheckError(f"revisions {revisions} came after {self.completed[watch]}, with {answer['header']}")
        self.events[watch] += answer["events"]
        if not answer.get("fragment"):
            self.completed[watch] = revisions[-1]

    def next_notice(self) -> JSON:
        while not self.notices:
            self.read()
        return self.notices.popleft()

    def events_through(self, watch: int, revision: int) -> list[JSON]:
        while self.completed[watch] < revision and not self.notices:
            self.read()
        return self.events[watch]


class ComparedWatches:
    """One stream to each store."""

    def __init__(self, pair: Pair) -> None:
        self.pair = pair
        self.inboxes: list[Inbox] = []
        self.watches: dict[int, JSON] = {}
        self.is_json = False

    def send(self, request: JSON) -> JSON:
        for inbox in self.inboxes:
            inbox.stream.send(request)
        if not self.inboxes:
            self.inboxes, self.is_json = list(map(Inbox, self.pair.streams("Watch", request))), self.pair.is_json
        return self.compare_notices(request)

    def compare_notices(self, request: JSON) -> JSON:
        return self.pair.compare("Watch", request, [inbox.next_notice() for inbox in self.inboxes])

    def create(self) -> None:
        if self.is_json or len(self.watches) == WATCHES_MAX:
            self.finish()
        request = self.pair.random.watch()
        answer = self.send({"create_request": request})
        if answer.get("canceled"):
            return
        if 0 < request.get("start_revision", 0) < self.pair.random.compacted:
            self.compare_notices(request)
            self.finish()
        else:
            self.watches[id_of(answer)] = request

    def write_last_event(self, request: JSON) -> int:
        """Returns the revision of the watch's last event, or 0. In etcd 3.4, progress can overtake events."""
        key = {"key": request["key"] or b"\0"}
        revisions = {NO_PUT: self.pair.call("Put", key), NO_DELETE: self.pair.call("DeleteRange", key)}
        passed = [revision_of(answer) for kind, answer in revisions.items() if kind not in request.get("filters", [])]
        return max((one for one in passed if one >= request.get("start_revision", 0)), default=0)

    def finish(self) -> None:
        for watch, request in self.watches.items():
            last, compacted = self.write_last_event(request), self.pair.random.compacted
            found = [comparable_events(box.events_through(watch, last), compacted) for box in self.inboxes]
            self.pair.compare("Watch", request, found)
            if not self.is_json:
                self.send({"cancel_request": {"watch_id": watch}})
        for inbox in self.inboxes:
            inbox.stream.close()
        self.inboxes, self.watches = [], {}

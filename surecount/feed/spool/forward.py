"""Send the events of the log to Kafka, in their order, each once.

Each transaction holds events and the position after them. So after any crash, Kafka tells what it has.
Transactions without events are heartbeats, and mark a clean stop. By them, others can tell a spool that was killed.
"""

from __future__ import annotations

import threading
import traceback
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import replace

from surecount._util import clock
from surecount.cluster.kafka.positioned_producer import EndedError, OffsetAndMetadata, RecordRefusedError
from surecount.cluster.kafka.spool_positions import HEARTBEAT_MS, SpoolPosition, State
from surecount.cluster.kafka.transactional_producer import RECORD_ERRORS, Record
from surecount.errors import SurecountError
from surecount.feed.spool.aside import Aside, dismissed
from surecount.feed.spool.events import Event
from surecount.feed.spool.log import Log
from surecount.feed.spool.pace import Pace
from surecount.feed.spool.pathways import Route, chosen
from surecount.feed.spool.position import Known, new_run
from surecount.feed.spool.reader import MOST_EVENTS, Chunk, Lost
from surecount.model.config import Pipeline

_GATHER_S = 0.1
"""Time between two transactions while few events come. Larger ones would hold Python's lock for longer, and requests
would wait."""
_SAVE_S = 1.0


class StuckError(SurecountError):
    """The spool cannot know which events Kafka has. Someone has to decide."""


class Forwarder:
    """Sends in a thread from :meth:`start` to :meth:`stop`.

    - ``accept_copies``: where it is unknown which events Kafka has, send them again.
    - ``on_problem``: called with a line about each problem.
    - ``on_step``: called with the name of each step, for tests that end the process there.

    Raises SurecountError if the pipeline's pathways do not suit.
    """

    def __init__(
        self,
        pipeline: Pipeline,
        log: Log,
        *,
        accept_copies: bool = False,
        on_problem: Callable[[str], object] = lambda _: None,
        on_step: Callable[[str], object] = lambda _: None,
    ) -> None:
        self._log, self._tell, self._step = log, on_problem, on_step
        self._accept_copies = accept_copies
        # Ingest removes copies, so they do no harm.
        self._tolerates_copies = accept_copies or pipeline.source.event_id is not None
        # Retention goes by timestamps. With its own time, an old event would be deleted on arrival.
        self._keeps_times = pipeline.source.event_time == "kafka"
        self._spool = log.identity.id
        self._stopping = threading.Event()
        self.routes = [
            Route(pipeline, one, self._spool, self._stopping.is_set, lambda: on_step("produced"))
            for one in chosen(pipeline)
        ]
        self.aside = Aside(log.folder.aside_file)
        known = Known.load(log.folder)
        self._is_known = known is not None
        self._known = known or Known(position=log.first)
        self._saved_s = self._committed_s = 0.0
        self._route: Route | None = None
        """The pathway that was used last."""
        self._has_tried = False
        """Whether the first attempt to connect is over."""
        self._is_undecided = not self._known.is_exact
        self._run = new_run()
        self._opened_at = log.end
        self.position = self._known.position
        """The number of the next event. All before it are in Kafka or put aside."""
        self.problem = ""
        """Why events do not go on; empty if they do."""
        if self._known.runs:
            # Before new events are accepted: in an old copy of a folder, they get numbers that Kafka has seen before.
            self._known = self._known.ended_at(log.end, self._run)
            self._save(is_exact=self._known.is_exact)
        self._thread = threading.Thread(target=self._forward, name="spool forwarder", daemon=True)

    def start(self) -> None:
        """Begin to send."""
        self._thread.start()

    def stop(self) -> None:
        """End soon, and keep what is not sent."""
        self._stopping.set()
        if self._thread.ident is not None:
            self._thread.join()

    def wait_until_sent(self, timeout_s: float) -> bool:
        """Wait until all events are sent. Returns whether they are.

        It also waits for the first attempt to connect, so that a short run can mark its stop.
        """
        deadline = clock.monotonic() + timeout_s
        while clock.monotonic() < deadline and self._thread.is_alive():
            if self._has_tried and self.position >= self._log.end:
                break
            clock.sleep(0.05)
        return self.position >= self._log.end

    def _forward(self) -> None:
        while not self._stopping.is_set():
            route = self._choose()
            if route is None:
                self._stopping.wait(0.05)
                continue
            try:
                self._send_by(route)
            except StuckError as stuck:
                self.problem = stuck.message
                for one in self.routes:
                    one.failed(stuck.message)
                self._tell(str(stuck))
                break
            except (EndedError, SurecountError, OSError) as error:
                self._note_failure(route, str(error))
            except Exception:  # noqa: BLE001  # events go on being accepted, and the next attempt may succeed
                self._note_failure(route, traceback.format_exc())
        self._save(is_exact=not self._is_undecided)
        self._mark_stop()

    def _mark_stop(self) -> None:
        """Tell Kafka that the spool stops, and how many events it keeps."""
        if self._route is not None and self._route.producer is not None:
            with suppress(EndedError, SurecountError):
                self._route.producer.send([], self._offset_and_metadata(self.position, "stopped"))
                return
        self._tell("Kafka was not told of this stop; start the spool again, or run `surecount spool drain`")

    def _choose(self) -> Route | None:
        """The first pathway that works, or that is due to be tried again."""
        for route in self.routes:
            if route.breaker.wait_s() > 0:
                continue
            # An attempt takes long if the cluster is down, and other pathways may work.
            if route.breaker.reason and len(self.routes) > 1 and not route.answers():
                route.failed(route.breaker.reason)
                continue
            return route
        return None

    def _note_failure(self, route: Route, why: str) -> None:
        if why != route.breaker.reason and not self._stopping.is_set():
            self._tell(f"pathway {route.name}: {why}")
        self.problem, self._has_tried = why, True
        route.failed(why)

    def _send_by(self, route: Route) -> None:
        """Send by a pathway, until the spool stops, a better pathway may work again, or a secret is replaced."""
        if route.producer is None:
            self._connect(route)
        self._route, self._has_tried = route, True
        better = self.routes[: self.routes.index(route)]
        reader = self._log.reader(self.position, keeps_times=self._keeps_times)
        pace = Pace(clock.monotonic(), self._log.requests, self._log.end)
        try:
            while not self._stopping.is_set() and all(other.breaker.wait_s() for other in better):
                if route.renewal.is_due():
                    route.disconnect()
                    return
                began = clock.monotonic()
                found = reader.read(pace.most_events(began, self._log.requests, self._log.end))
                if isinstance(found, Chunk):
                    self._send_chunk(route, found)
                elif isinstance(found, Lost):
                    self._tell(str(found))
                    self.aside.lose(found.first, found.end, found.why)
                    self.position = found.end
                else:
                    self._save_if_due(is_exact=True)
                    if began - self._committed_s >= HEARTBEAT_MS / 1000:
                        self._commit(route, [], self.position)
                self.problem = ""
                route.breaker.succeeded()
                if not isinstance(found, Chunk) or len(found.events) < MOST_EVENTS:
                    self._stopping.wait(began + _GATHER_S - clock.monotonic())
        finally:
            reader.close()

    def _send_chunk(self, route: Route, chunk: Chunk) -> None:
        if self._known.is_exact:
            self._save(is_exact=False)
        self._is_undecided = True
        self._deliver(route, chunk.first, chunk.events)
        self._is_undecided = False
        self._save_if_due(is_exact=False)

    def _deliver(self, route: Route, first: int, events: Sequence[Event]) -> None:
        """Send events in a transaction. If Kafka refuses one of them, find it by halves, and put it aside."""
        end, records = first + len(events), list[Record]()
        for number, event in enumerate(events, first):
            record = route.record(number, event)
            if refusal := route.refusal(record):
                self._put_aside(number, event, refusal)
            # What was put aside once stays there, also if another pathway would take it.
            if number not in self.aside:
                records.append(record)
        self._step("sending")
        try:
            self._commit(route, records, end)
        except RecordRefusedError as refused:
            if refused.error.code() not in RECORD_ERRORS:
                raise
            if len(events) > 1:
                middle = len(events) // 2
                self._deliver(route, first, events[:middle])
                self._deliver(route, first + middle, events[middle:])
            else:
                self._put_aside(first, events[0], refused.error.str())
        self._step("sent")
        self.position = end

    def _commit(self, route: Route, records: Sequence[Record], position: int) -> None:
        assert route.producer is not None
        route.producer.send(records, self._offset_and_metadata(position, "running"))
        self._committed_s = clock.monotonic()

    def _put_aside(self, number: int, event: Event, reason: str) -> None:
        if number not in self.aside:
            self.aside.refuse(number, event, reason)
            self._tell(f"event {number:,} is put aside: {reason}")

    def _connect(self, route: Route) -> None:
        """Connect, find out which events Kafka has, and leave a sign there that this process sends now."""
        stored = route.connect()
        self.position = max(self.position, self._position_at(route, stored))
        earlier = () if stored is None else (SpoolPosition.of(self._spool, stored).run,)
        # Until the commit is confirmed, either of them may be there.
        self._known = self._known.with_runs(route.name, *earlier, self._run).ended_at(self.position, self._run)
        self._save(is_exact=self._known.is_exact)
        self._commit(route, [], self.position)
        self._known = self._known.with_runs(route.name, self._run)

    def _position_at(self, route: Route, stored: OffsetAndMetadata | None) -> int:
        """The number after the last event that Kafka has. Raises StuckError if that is unknown."""
        known, runs = self._known, self._known.runs.get(route.name, ())
        if stored is None:
            if not runs or known.is_exact or self._tolerates_copies:
                return known.position
            why = "has no position of this spool any more"
        elif (self._is_known or runs) and SpoolPosition.of(self._spool, stored).run not in runs:
            why = "has events from a copy of this folder"
        elif stored.offset > self._end_of(SpoolPosition.of(self._spool, stored).run):
            why = "has later events than this folder, which is damaged or an old copy"
        else:
            return stored.offset
        if self._accept_copies:
            return known.position
        raise StuckError(
            f"Kafka at {route.kafka.bootstrap_servers} {why}, so it is unknown which events to send",
            f"the spool keeps accepting events; restart it with --accept copies to send all from number "
            f"{known.position:,} on, of which some may be there already",
        )

    def _end_of(self, run: str) -> int:
        """The highest position that a process can have committed for this folder."""
        return self._log.end if run == self._run else min(self._opened_at, self._known.ends.get(run, self._opened_at))

    def _offset_and_metadata(self, position: int, state: State) -> OffsetAndMetadata:
        """A position with the spool's account at this time, for the audit and the doctor."""
        now_ms, aside = clock.now_ms(), self.aside
        reached = SpoolPosition(
            self._spool, self._run, position, self._log.end, aside.refused, aside.lost, now_ms, state,
            dismissed(self._log.folder) if aside.refused else 0,
        )  # fmt: skip
        return reached.offset_and_metadata

    def _save_if_due(self, *, is_exact: bool) -> None:
        if clock.monotonic() - self._saved_s >= _SAVE_S and (not is_exact or not self._known.is_exact):
            self._save(is_exact=is_exact)

    def _save(self, *, is_exact: bool) -> None:
        """Save the position, and delete the segments before it."""
        self._known = replace(self._known, position=self.position, is_exact=is_exact)
        self._saved_s = clock.monotonic()
        try:
            self._known.save(self._log.folder)
        except OSError as error:
            # The disk may be full, and deleting segments makes room.
            self._tell(f"{self._log.folder.position_file}: {error.strerror}")
        self._log.forget(self.position)

"""Stand-ins on loopback for those who get an outbox's items: Stripe, as its docs describe it, and a webhook."""

import importlib.util
import json
import threading
from collections import Counter
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer
from urllib.parse import parse_qsl, urlsplit

from surecount._util.places import PROJECT

HOUR, DAY = 3_600, 86_400
KEY = "sk_test_of_the_stand_in"


def example(path):
    """Import a program of examples/."""
    spec = importlib.util.spec_from_file_location("example", PROJECT / "examples" / path)
    spec.loader.exec_module(module := importlib.util.module_from_spec(spec))
    return module


@contextmanager
def serving(receiver):
    """Let ``receiver.answer(path, body, headers)`` give the status and the JSON of each request. Sets its ``url``."""

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self):
            body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
            status, content = receiver.answer(self.path, body, self.headers)
            self.send_response(status)
            self.end_headers()
            self.wfile.write(json.dumps(content).encode())

        do_GET = do_POST  # noqa: N815

        def log_message(self, *_):
            pass

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        server.handle_error = lambda *_: None  # a killed client
        receiver.url = f"http://127.0.0.1:{server.server_port}"
        thread = threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True)
        thread.start()
        try:
            yield receiver
        finally:
            server.shutdown()


class Stripe:
    """Stripe with its defaults, on the clock ``now_s``. ``periods`` has the starts of each customer's periods.

    ``invoices`` has the quantity by customer and start of the period. ``dropped`` are the events that got 200, and
    are on no invoice. ``on_event`` is called after an event has counted, and may return another answer.
    """

    def __init__(self, now_s):
        self.now_s, self.url, self.event_name = now_s, "", "tokens"
        self.periods, self.invoices, self.dropped = {}, Counter(), []
        self.on_event, self.repeats = lambda: None, 0
        self._known = {}

    @property
    def environment(self):
        return {"STRIPE_API_BASE": self.url, "STRIPE_API_KEY": KEY, "no_proxy": "*"}

    def answer(self, path, body, headers):
        assert headers["Authorization"] == f"Bearer {KEY}" and "X-Stripe-Client-Telemetry" not in headers
        address = urlsplit(path)
        if address.path == "/v1/billing/meters":
            return _listed({"event_name": self.event_name, "default_aggregation": {"formula": "sum"}})
        if address.path == "/v1/subscriptions":
            return self._subscriptions(dict(parse_qsl(address.query))["customer"])
        assert address.path == "/v1/billing/meter_events"
        return self._event(dict(parse_qsl(body)))

    def _subscriptions(self, customer):
        if customer not in self.periods:
            return refused(f"No such customer: '{customer}'", code="resource_missing")
        if not (begun := [start for start in self.periods[customer] if start <= self.now_s()]):
            return _listed()
        return _listed({"start_date": begun[0], "items": _listed({"current_period_start": begun[-1]})[1]})

    def _event(self, event):
        now_s, identifier, at = self.now_s(), event["identifier"], int(event["timestamp"])
        assert len(identifier) <= 100
        if now_s - self._known.get(identifier, 0) < DAY:
            self.repeats += 1
            return refused(f"An event already exists with identifier {identifier}.")
        self._known[identifier] = now_s
        customer = event["payload[stripe_customer_id]"]
        starts = self.periods.get(customer, [])
        begin = max((start for start in starts if start <= at), default=None)
        is_final = any(at < start and start + HOUR <= now_s for start in starts)
        is_valid = event["event_name"] == self.event_name and now_s - 35 * DAY < at <= now_s + 300
        if begin is None or is_final or not is_valid:
            self.dropped.append(event)
        else:
            self.invoices[customer, begin] += int(event["payload[value]"])
        return self.on_event() or (200, {"object": "billing.meter_event", "identifier": identifier})


def refused(message, **more):
    return 400, {"error": {"type": "invalid_request_error", "message": message, **more}}


def _listed(*objects):
    return 200, {"object": "list", "data": objects, "has_more": False, "url": "/v1/list"}


class Webhook:
    """``calls`` are all that it has answered with 200."""

    def __init__(self):
        self.url, self.status, self.calls = "", 200, []

    def answer(self, _path, body, _headers):
        self.calls += [json.loads(body)] if self.status == 200 else []
        return self.status, {}

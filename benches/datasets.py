"""Generates data shaped like that of real programs. Each dataset takes 30 to 60 MB in Redis, and is the same in every run."""

import base64
import datetime
import itertools
import json
import math
import random
import socket
import struct
import uuid
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, TypeVar

Choice = TypeVar("Choice")
Commands = Iterator[tuple[object, ...]]

START = 1_790_000_000  # The time at which the data begins, in seconds since 1970.
HOUR, DAY = 3600, 86400


class Source(random.Random):
    """Makes the parts of values. Words are made up, but are as long and as unevenly frequent as English ones."""

    def __init__(self, seed: str) -> None:
        super().__init__(seed)
        self.now = float(START)
        self.vocabulary = [self.new_word(rank) for rank in range(30_000)]
        self.weights = list(itertools.accumulate(1 / (rank + 3) for rank in range(30_000)))

    def new_word(self, rank: int) -> str:
        length = max(2, round(self.gauss(2 + math.log10(rank + 1) * 1.4, 1.5)))
        letters = ("tttnnnssshhrrrddllccmmwfgypbvk", "eeeeaaaoooiiiunrstl")
        return "".join(self.choice(letters[at % 2]) for at in range(length))

    def words(self, count: int) -> str:
        return " ".join(self.choices(self.vocabulary, cum_weights=self.weights, k=count))

    def name(self) -> str:
        return self.vocabulary[100 + self.skewed(20_000)].title()

    def email(self) -> str:
        host = self.often(["mail.example.com", "post.example.org", "inbox.example.net", f"{self.name()}.example"])
        return f"{self.name()}{self.choice(['.', '_', ''])}{self.name()}{self.choice(['', self.randrange(100)])}@{host}".lower()

    def skewed(self, limit: int) -> int:
        """A number below the limit. Each order of magnitude is equally likely."""
        return int((limit + 1) ** self.random()) - 1

    def often(self, choices: Sequence[Choice]) -> Choice:
        """One of the choices, of which the first are the most likely."""
        return choices[self.skewed(len(choices))]

    def size(self, median: float, spread: float, limit: int) -> int:
        return max(1, min(limit, round(self.lognormvariate(math.log(median), spread))))

    def uuid(self) -> str:
        return str(uuid.UUID(bytes=self.randbytes(16), version=4))

    def hex(self, count: int) -> str:
        return self.randbytes(count).hex()

    def token(self, count: int) -> str:
        return base64.urlsafe_b64encode(self.randbytes(count)).decode().rstrip("=")

    def address(self) -> str:
        return socket.inet_ntoa(self.randbytes(4))

    def path(self) -> str:
        return f"/{self.often(['products', 'search', 'account', 'articles', 'cart'])}/{self.words(2).replace(' ', '-')}"

    def tick(self, mean_seconds: float) -> int:
        """Lets a random time pass, and returns the clock in milliseconds."""
        self.now += self.expovariate(1 / mean_seconds)
        return int(self.now * 1000)

    def past(self, days: float) -> float:
        return START - self.uniform(0, days * DAY)

    def country(self) -> str:
        return self.often("US IN DE GB BR FR JP CA ES IT MX NL PL AU SE TR ID KR".split())

    def arguments(self) -> dict[str, Any]:
        """What an application passes to a background job."""
        return self.often([
            lambda: {"user_id": self.randrange(5_000_000)},
            lambda: {"order_id": self.uuid(), "amount": self.size(3000, 1, 10**6) / 100, "currency": self.often(["USD", "EUR", "GBP"])},
            lambda: {"to": self.email(), "subject": self.words(6), "template": self.often(["welcome", "receipt", "digest"])},
            lambda: {"url": f"https://{self.name().lower()}.example/hooks/{self.token(12)}", "event_id": self.uuid()},
        ])()

    def product(self) -> dict[str, Any]:
        return {
            "id": self.randrange(10**7),
            "sku": self.hex(5).upper(),
            "title": self.words(self.randint(2, 7)).capitalize(),
            "description": self.words(self.size(20, 0.8, 300)),
            "price": self.size(2500, 1, 10**6) / 100,
            "in_stock": self.random() < 0.9,
            "tags": self.words(self.randint(1, 4)).split(),
            "image": f"https://images.example.com/{self.hex(16)}.jpg",
            "updated_at": iso(self.past(400), "seconds") + "Z",
        }


def iso(seconds: float, precision: str) -> str:
    return datetime.datetime.fromtimestamp(seconds, datetime.timezone.utc).replace(tzinfo=None).isoformat(timespec=precision)


def compact(value: object) -> str:
    return json.dumps(value, separators=(",", ":"))


def pairs(fields: Mapping[Any, object]) -> Iterable[object]:
    return itertools.chain.from_iterable(fields.items())


def varint(number: int) -> bytes:
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


# A dataset yields the commands that store it.


def sidekiq_jobs(source: Source) -> Commands:
    """A backlog of Sidekiq: JSON in a few lists, and a tenth of it in the sorted set of scheduled jobs."""
    classes = [f"{source.name()}::{source.name()}Job" for _ in range(40)]
    for _ in range(170_000):
        now, queue = source.tick(0.005), source.often(["default", "mailers", "low", "critical"])
        job = {"retry": True, "queue": queue, "args": list(source.arguments().values()), "class": source.often(classes),
               "jid": source.hex(12), "created_at": now}
        if source.random() < 0.1:
            yield "ZADD", "schedule", now / 1000 + source.uniform(60, DAY), compact(job)
        else:
            yield "LPUSH", f"queue:{queue}", compact(job | {"enqueued_at": now + source.randrange(3)})


def bullmq_jobs(source: Source) -> Commands:
    """The completed jobs that BullMQ keeps by default: a hash for each, which is written in three steps, and a sorted set of ids."""
    options = {"email": {"attempts": 3, "backoff": {"delay": 1000, "type": "exponential"}}, "webhooks": {"attempts": 5}, "images": {"attempts": 0}}
    last_ids = dict.fromkeys(options, 0)
    for _ in range(65_000):
        queue, added = source.often(list(options)), source.tick(0.2)
        last_ids[queue] += 1
        key = f"bull:{queue}:{last_ids[queue]}"
        begun = added + source.size(20, 1.5, 10**5)
        ended = begun + source.size(150, 1, 10**5)
        result = source.choice([None, {"ok": True, "id": source.hex(8)}])
        yield "HSET", key, *pairs({"name": source.often(["send", "process", "sync"]), "data": compact(source.arguments()),
                                   "opts": compact(options[queue]), "timestamp": added, "delay": 0, "priority": 0})
        yield "HSET", key, "processedOn", begun, "ats", 1
        yield "HSET", key, "atm", 1, "returnvalue", compact(result), "finishedOn", ended
        yield "ZADD", f"bull:{queue}:completed", ended, last_ids[queue]


def celery_results(source: Source) -> Commands:
    """Celery's results: JSON that expires after a day."""
    for _ in range(130_000):
        task = source.uuid()
        result = source.choice([None, None, source.randrange(1000), source.arguments()])
        meta = {"status": "SUCCESS", "result": result, "traceback": None, "children": [],
                "date_done": iso(source.tick(0.5) / 1000 + source.random() / 1000, "microseconds") + "+00:00", "task_id": task}
        yield "SET", f"celery-task-meta-{task}", json.dumps(meta), "EX", DAY - source.randrange(20 * HOUR)


def express_sessions(source: Source) -> Commands:
    """Sessions of express-session: JSON with the cookie's settings, a token, and for some a login and a cart."""
    for _ in range(120_000):
        left = source.randrange(HOUR, 14 * DAY)
        cookie = {"originalMaxAge": 14 * DAY * 1000, "expires": iso(START + left + source.random(), "milliseconds") + "Z",
                  "secure": True, "httpOnly": True, "path": "/", "sameSite": "lax"}
        session = {"cookie": cookie, "csrfSecret": source.token(18)}
        if source.random() < 0.6:
            session["passport"] = {"user": source.hex(12)}
        if source.random() < 0.2:
            session["cart"] = [{"id": source.randrange(10**6), "quantity": 1 + source.skewed(4)} for _ in range(source.randint(1, 5))]
        if source.random() < 0.3:
            session["returnTo"] = source.path()
        yield "SET", f"sess:{source.token(24)}", compact(session), "EX", left


def feast_features(source: Source) -> Commands:
    """Feast's online store: a hash for each entity. Names are hashes of four bytes, and values are protocol buffers."""
    kinds = [lambda: b"\x35" + struct.pack("<f", source.lognormvariate(0, 1)),
             lambda: b"\x20" + varint(source.skewed(5000)),
             lambda: b"\x29" + struct.pack("<d", source.random()),
             lambda: b"\x12\x02" + source.country().encode()]
    views = {view: [(source.randbytes(4), source.often(kinds)) for _ in range(count)]
             for view, count in [("customer_orders", 18), ("customer_visits", 9), ("customer_risk", 5)]}
    for customer in source.sample(range(10**7), 80_000):
        key = struct.pack("<III11sIIq", 1, 2, 11, b"customer_id", 4, 8, customer) + b"shop"
        for view, features in views.items():
            if view != "customer_risk" or source.random() < 0.4:
                written = b"\x08" + varint(int(source.past(2)))
                yield "HSET", key, f"_ts:{view}", written, *pairs({name: make() for name, make in features})


def rate_counters(source: Source) -> Commands:
    """Counters of fixed windows, named as by Rack::Attack, and so many that they matter."""
    for _ in range(400_000):
        rule, who = source.often([("req/ip", source.address), ("api/key", lambda: source.hex(16)), ("logins/email", source.email)])
        key = f"rack::attack:{START // HOUR + source.randrange(2)}:{rule}:{who()}"
        yield "INCRBY", key, 1 + source.skewed(300)
        yield "EXPIRE", key, HOUR + source.randrange(HOUR)


def leaderboards(source: Source) -> Commands:
    """Large sorted sets with whole scores. Members are numbers with a prefix, or UUIDs."""
    for board, count in [("season:14", 220_000), ("weekly:39", 90_000)] + [(f"level:{level}", 2000) for level in range(40)]:
        for player in source.sample(range(10**8), count):
            yield "ZADD", f"leaderboard:{board}", source.size(4000, 1.5, 10**8), f"player:{player}"
    for _ in range(110_000):
        yield "ZADD", "leaderboard:tournament", source.size(1500, 0.3, 4000), source.uuid()


def user_hashes(source: Source) -> Commands:
    """Rows of a table as hashes. Some fields are optional, and one is sometimes too long for Redis's compact encoding."""
    for number in range(1_000_000, 1_125_000):
        user = {"id": number, "email": source.email(), "first_name": source.name(), "last_name": source.name(),
                "country": source.country(), "plan": source.often(["free", "pro", "team"]), "verified": source.often(["true", "false"]),
                "created_at": iso(source.past(2000), "seconds") + "Z", "last_login": int(source.past(60)),
                "balance": f"{source.skewed(10**5) / 100:.2f}"}
        if source.random() < 0.4:
            user["organization_id"] = source.uuid()
        if source.random() < 0.15:
            user["bio"] = source.words(source.size(10, 0.6, 50))
        yield "HSET", f"user:{number}", *pairs(user)


def followers(source: Source) -> Commands:
    """Sets of numeric ids. Most are small, and a few have thousands."""
    for user in source.sample(range(5 * 10**7), 55_000):
        ids = source.sample(range(5 * 10**7), source.size(20, 1.5, 20_000))
        for at in range(0, len(ids), 50):
            yield "SADD", f"user:{user}:followers", *ids[at:at + 50]


def event_streams(source: Source) -> Commands:
    """Streams of a shop's events."""
    visitors = [(source.randrange(5_000_000), source.uuid(), source.address()) for _ in range(20_000)]
    for sequence in range(330_000):
        user, visit, address = visitors[(sequence // 20 + source.randrange(2000)) % len(visitors)]
        event = {"type": source.often(["page_view", "click", "search", "add_to_cart", "purchase"]), "user_id": user, "session_id": visit,
                 "ip": address, "path": source.path(), "duration_ms": source.size(120, 1, 30_000)}
        source.now += 0.001
        yield "XADD", f"events:{user % 8}", f"{source.tick(0.004)}-0", *pairs(event)


def api_cache(source: Source) -> Commands:
    """Cached JSON replies of 300 bytes to 20 KB, with much prose."""
    for _ in range(32_000):
        items = [source.product() for _ in range(source.size(1.6, 1, 40))]
        reply = {"data": items, "meta": {"total": len(items), "request_id": source.uuid()}}
        yield "SET", f"cache:api:v2:products:{source.hex(16)}", compact(reply), "EX", source.randrange(HOUR, DAY)


def opaque_cache(source: Source) -> Commands:
    """Values that the client has compressed or encrypted. No server can shrink them."""
    for _ in range(60_000):
        yield "SET", f"views/{source.hex(16)}", source.randbytes(source.size(300, 1.2, 100_000)), "EX", source.randrange(HOUR, DAY)


DATASETS = [sidekiq_jobs, bullmq_jobs, celery_results, express_sessions, feast_features, rate_counters, leaderboards, user_hashes,
            followers, event_streams, api_cache, opaque_cache]

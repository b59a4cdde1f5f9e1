"""Django's cache and the client-side cache of redis-py with their default settings, on the ports in PORTS."""

import os
import time

import redis
from django.core.cache.backends.redis import RedisCache
from redis.cache import CacheConfig

ports = [int(port) for port in os.environ["PORTS"].split(",")]
writer = redis.Redis("127.0.0.1", ports[0])
for port in ports:
    cache, items = RedisCache(f"redis://127.0.0.1:{port}", {}), {f"page{n}": [n, port] for n in range(50)}
    assert cache.set_many(items) == [] and cache.get_many([*items, "missing"]) == items
    assert all(writer.ttl(cache.make_key(key)) > 0 for key in items)
    cache.delete_many(list(items)[1:])
    assert cache.add("count", 1) and cache.incr("count") == 2 and list(cache.get_many(items)) == ["page0"]
    assert cache.clear() and writer.dbsize() == 0

    reader = redis.Redis("127.0.0.1", port, protocol=3, cache_config=CacheConfig())
    for key in "abc":
        writer.set(key, "old")
        assert reader.get(key) == reader.get(key) == b"old" and reader.get_cache().size > 0
        writer.set(key, "new")
        while reader.get(key) != b"new":
            time.sleep(0.001)

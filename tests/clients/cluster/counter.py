"""redis-py counts rounds in a cluster until the process is stopped; see ../cluster_programs."""

import itertools
import os
import time

import redis

NAME = "redis-py"
KEYS = [f"{tag}:{NAME}" for tag in os.environ["CLUSTER_TAGS"].split()]
SCRIPT = "return redis.call('INCR', KEYS[1])"

cluster = redis.RedisCluster("127.0.0.1", int(os.environ["CLUSTER_PORT"]), decode_responses=True)

spread = {f"{key}:spread": key for key in KEYS}
cluster.mset_nonatomic(spread)
assert cluster.mget_nonatomic(list(spread)) == KEYS
assert set(cluster.scan_iter(f"*:{NAME}:spread")) == set(spread)
assert cluster.delete(*spread) == len(KEYS)

with cluster.pubsub() as subscriber:
    subscriber.subscribe(NAME)
    assert subscriber.get_message(timeout=60)["type"] == "subscribe"
    cluster.publish(NAME, "message", target_nodes=cluster.get_node_from_key(KEYS[-1]))
    assert subscriber.get_message(timeout=60)["data"] == "message"

for rounds in itertools.count(1):
    assert [cluster.incr(key) for key in KEYS] == [3 * rounds - 2] * len(KEYS)
    pipeline = cluster.pipeline()
    for key in KEYS:
        pipeline.incr(key)
    assert pipeline.execute() == [3 * rounds - 1] * len(KEYS)
    assert [cluster.eval(SCRIPT, 1, key) for key in KEYS] == [3 * rounds] * len(KEYS)
    cluster.set(NAME, rounds)
    time.sleep(0.01)

"""Writes with python-consul to the given scheme, port and CA file. Prints one line per request."""
import os
import sys
import time

import consul

client = consul.Consul(scheme=sys.argv[1], port=int(sys.argv[2]), verify=sys.argv[3], token=os.environ["CONSUL_HTTP_TOKEN"])
while True:
    start = time.monotonic()
    try:
        assert client.kv.put("python", "1")
        print("ok", round(1000 * (time.monotonic() - start)), flush=True)
    except Exception as error:
        print("failed", repr(error), flush=True)
    time.sleep(0.05)

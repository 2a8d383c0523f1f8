# What Prometheus needs to read the metrics of every agent.
agent_prefix "" { policy = "read" }

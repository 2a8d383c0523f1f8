# What Prometheus needs to read the metrics of every agent.
agent_prefix "" { policy = "read" }

# For the health of services. The series of `per_instance` also need node_prefix.
service_prefix "" { policy = "read" }

# Register the service and update its check.
service "worker" {
  policy = "write"
}

# Discover the store. Instances are visible only together with their nodes.
service "store" {
  policy = "read"
}
node_prefix "" {
  policy = "read"
}

# Take part in the election. A session rule names the nodes on which workers run.
session_prefix "client-" {
  policy = "write"
}
key "service/worker/leader" {
  policy = "write"
}

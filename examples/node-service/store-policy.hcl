# Register the service and update its check.
service "store" {
  policy = "write"
}

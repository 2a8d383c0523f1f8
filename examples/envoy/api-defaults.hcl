# With HTTP, intentions apply to each request, and a denied one gets status 403. With TCP, the connection is closed.
Kind     = "service-defaults"
Name     = "api"
Protocol = "http"

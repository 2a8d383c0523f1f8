# Every server would listen on 8503, and collide with the servers of other tests.
ports {
  grpc_tls = -1
}

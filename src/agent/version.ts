/** Version numbers that the program reports. `PROCONSUL_VERSION` and `BUILD_DATE` change with each release. */
export const PROCONSUL_VERSION = '0.1.0'
export const BUILD_DATE = '2026-12-18T00:00:00Z'

/**
 * The Consul version whose CLI, HTTP API and Raft log entries are implemented. Tools read it from `consul version` and
 * `/v1/agent/self`, and other servers from the gossip tag `build`. Consul leaders use the lowest `build` among the
 * servers to decide which features they write.
 */
export const CONSUL_API_VERSION = '1.16.4'

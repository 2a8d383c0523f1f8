/** How long the cluster may take to show each kind of change everywhere, with default settings. */

export const BOUNDS_MS = {
  /** A committed write reaches every watch. */
  write: 5000,
  /** The check's first run, the agent's sync, and a write. */
  registration: 12_000,
  /** The agent announces it. */
  leave: 5000,
  /** A round of probes, and the suspicion timeout of 24 s that applies when too few members can confirm it. */
  failure: 35_000,
  /** The longest outage that the manual allows for the loss of a leader. */
  election: 15_000,
  /** Joining, the checks' first run, and a full sync. */
  start: 20_000,
  /** Autopilot's stabilization time and two of its rounds. */
  promotion: 35_000,
  /** `retry_interval` or gossip's reconnect interval, and then as for a start. */
  rejoin: 50_000,
  /** The WAN pool's push/pull interval, and as long again for its slow probes. */
  wan: 120_000,
  /** The agents' next full sync, and the grace of restored nodes that no longer exist. */
  restore: 90_000,
  /** After a partition, an agent may pass on the servers' outdated view of its own side for this long. */
  refutation: 3000,
}

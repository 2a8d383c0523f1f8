/** How long the cluster may take to show each kind of change everywhere, with default settings. */

export const BOUNDS_MS = {
  /** A committed write reaches every watch. */
  write: 5000,
  /** The check's first run, the agent's sync, and a write. */
  registration: 12_000,
  /** An agent that cannot sync reports it by gossip. */
  unsynced: 10_000,
  /** The agent announces it. */
  leave: 5000,
  /** Two rounds of probes, and the timeout of a suspicion that others confirm. */
  failure: 20_000,
  /** When several members fail, probes slow down to one in 8 s, and an unconfirmed suspicion lasts for 24 s. */
  failures: 70_000,
  /** The WAN probes every 5 s, and its unconfirmed suspicion lasts for three minutes. */
  wanFailure: 200_000,
  /** Gossip keeps the name of a failed member from a node with another ID and address for this long. */
  reclaim: 30_000,
  /** The longest outage that the manual allows for the loss of a leader. */
  election: 15_000,
  /** Joining, the checks' first run, and a full sync. */
  start: 20_000,
  /** Autopilot's stabilization time and two of its rounds. */
  promotion: 35_000,
  /** `retry_interval` or gossip's reconnect interval, and then as for a start. */
  rejoin: 50_000,
  /** As in Consul, a sync that was refused is repeated after 15 to 30 s. */
  resync: 35_000,
  /** The agents' next full sync, and the grace of restored nodes that no longer exist. */
  restore: 90_000,
  /** After a partition, an agent may pass on the servers' outdated view of its own side for this long. */
  refutation: 3000,
  /** A declared name follows a change of health in any datacenter. */
  failover: 2000,
  /** A target of a failover that cannot be reached is skipped. */
  skip: 5000,
  /** A write in the primary reaches the readers of a copy. */
  copy: 1000,
  /** A declaration reaches a secondary, which then makes its first copy or reports a conflict. */
  firstCopy: 15_000,
  /** After an election, the other datacenters give up on a silent server, and ask another. */
  reroute: 15_000,
}

/** Configuration keys: services without an agent. */
import { ESM_SERVICE, NODE_PROBE_DEFAULTS } from '../../../model/catalog/agentless.ts'
import { SHARED_NODE_DEFAULT } from '../../../model/catalog/shared-node.ts'
import { boolean, duration, integer, string, stringList, stringMap } from './key.ts'

const SERVERS = 'proconsul.agentless'
const CHECKS = 'proconsul.external_checks'
const RELOAD = { reload: 'externalChecks' } as const

export const AGENTLESS_KEYS = [
  boolean(
    `${SERVERS}.leases`,
    'On servers: makes a catalog check with a TTL a [lease](../guides/agentless.md#leases).',
  ),
  boolean(
    `${SERVERS}.agent_api`,
    'On servers: makes their agent API [act on the datacenter](../guides/agentless.md). It implies `leases`.',
  ),
  string(`${SERVERS}.node_name`, 'The catalog node that holds the services of `agent_api`.', {
    fallback: SHARED_NODE_DEFAULT,
  }),
  integer(
    `${SERVERS}.pause_percent`,
    'On servers: the share of failures that [pauses deregistration](agentless.md#mass-failures); 0 never pauses.',
    { fallback: 25 },
  ),
  duration(`${SERVERS}.pause_max`, 'The longest time by which a pause delays a deregistration.', { fallback: '15m' }),
  stringList(
    `${CHECKS}.allowed_networks`,
    'Makes this agent run [external checks](../guides/agentless.md#external-checks), with targets in these CIDR ranges only.',
    RELOAD,
  ),
  stringMap(`${CHECKS}.node_meta`, 'The metadata that a node must have for this agent to run its checks.', {
    defaultText: '`{ "external-node" = "true" }`',
    ...RELOAD,
  }),
  integer(`${CHECKS}.passing_threshold`, 'Further successes that a critical external check needs to recover.', RELOAD),
  integer(`${CHECKS}.critical_threshold`, 'Further failures that an external check needs to become critical.', RELOAD),
  integer(
    `${CHECKS}.max_per_second`,
    'Maximum number of external checks that this agent starts per second. One with TLS counts as ten.',
    {
      fallback: 1_000,
      ...RELOAD,
    },
  ),
  string(`${CHECKS}.esm_service`, 'This agent stands down while the service of that name has a healthy instance.', {
    fallback: ESM_SERVICE,
    ...RELOAD,
  }),
  duration(
    `${CHECKS}.node_probe_interval`,
    'The time between two [pings of a node](agentless.md#node-probes); at least 1 s.',
    { fallback: '10s', ...RELOAD },
  ),
  duration(`${CHECKS}.node_reconnect_timeout`, 'A node whose pings have failed for this long is deregistered.', {
    fallback: '72h',
    ...RELOAD,
  }),
  boolean(`${CHECKS}.disable_coordinate_updates`, "Pings do not update a node's network coordinate.", RELOAD),
  string(`${CHECKS}.kv_path`, "The key `probes/NODE` under this prefix holds the start of a node's failure.", {
    fallback: NODE_PROBE_DEFAULTS.KVPath,
    ...RELOAD,
  }),
  string(`${CHECKS}.token`, 'On client agents: an ACL token that may write all nodes and services.', {
    defaultText: "the agent's token",
    ...RELOAD,
  }),
  string(`${CHECKS}.ca_file`, 'CA certificates that external checks trust.', {
    defaultText: "the system's",
    ...RELOAD,
  }),
  string(`${CHECKS}.ca_path`, 'A directory of such certificates.', RELOAD),
  string(`${CHECKS}.cert_file`, "The client certificate of external checks. It cannot be the agent's own.", RELOAD),
  string(`${CHECKS}.key_file`, 'Its private key.', RELOAD),
]

/** Checks for settings that leave a datacenter open. One that listens only on loopback addresses gets none of these. */
import { type Check, type Examined, reportsOf } from '../facts.ts'
import type { Finding } from '../finding.ts'
import { listOf } from '../wording.ts'

export const isLocalOnly = (address: string) => /^(?:unix:|(?:tcp:\/\/)?(?:127\.|\[?::1\]?(?::\d+)?$))/.test(address)
const hasOpenHttp = ({ DebugConfig }: Examined) => DebugConfig.HTTPAddrs?.some((each) => !isLocalOnly(each)) === true
const hasOpenHttps = ({ DebugConfig }: Examined) =>
  DebugConfig.HTTPSAddrs?.some((each) => !isLocalOnly(each)) === true && !DebugConfig.TLS?.HTTPS.VerifyIncoming
const isOnNetwork = (agent: Examined) =>
  !isLocalOnly(agent.DebugConfig.AdvertiseAddrLAN ?? '127.0.0.1') || hasOpenHttp(agent)
const allowsByDefault = ({ DebugConfig }: Examined) =>
  DebugConfig.ACLsEnabled === false || DebugConfig.ACLResolverSettings?.ACLDefaultPolicy === 'allow'

interface Weakness extends Pick<Finding, 'Severity' | 'Remedy' | 'Manual'> {
  applies(agent: Examined): boolean
  /** `%` stands for the agents. */
  summary: string
  setting: string
}

const SECURE_SETUP = 'reference/security.md#a-secure-setup'

const WEAKNESSES: readonly Weakness[] = [
  {
    applies: (agent) =>
      agent.DebugConfig.EnableRemoteScriptChecks === true && (hasOpenHttp(agent) || hasOpenHttps(agent)),
    Severity: 'critical',
    summary: 'Any client that may register a check over the network can run any command on %',
    setting: 'enable_script_checks is true and the HTTP API listens on the network',
    Remedy: 'Replace it by enable_local_script_checks, and restart the agent.',
    Manual: SECURE_SETUP,
  },
  {
    applies: (agent) => agent.DebugConfig.DisableRemoteExec === false && allowsByDefault(agent) && isOnNetwork(agent),
    Severity: 'critical',
    summary: 'Anyone who reaches an agent can run any command on % with consul exec',
    setting: 'disable_remote_exec is false and ACLs do not deny by default',
    Remedy: 'Remove disable_remote_exec, and restart the agent.',
    Manual: SECURE_SETUP,
  },
  {
    applies: (agent) => allowsByDefault(agent) && isOnNetwork(agent),
    Severity: 'warning',
    summary: 'Anyone who reaches % can read and change all data without a token',
    setting: 'ACLs are disabled or acl.default_policy is "allow"',
    Remedy:
      'Enable ACLs with the default policy "allow", give every agent and application its token, and only then change it to "deny".',
    Manual: 'guides/access-control.md#enable-acls',
  },
  {
    applies: (agent) =>
      agent.Config.Server && agent.DebugConfig.TLS?.InternalRPC.VerifyIncoming === false && isOnNetwork(agent),
    Severity: 'warning',
    summary: 'Anyone who reaches the RPC port of % can act as a server, regardless of ACLs',
    setting: 'tls.internal_rpc.verify_incoming is not set',
    Remedy:
      'Give all agents certificates, then set verify_outgoing on all of them, and only then verify_incoming on the servers.',
    Manual: 'guides/tls.md#switch-a-running-datacenter',
  },
  {
    applies: ({ Config, DebugConfig: { TLS } }) =>
      Config.Server && TLS?.InternalRPC.VerifyIncoming === true && !TLS.InternalRPC.VerifyServerHostname,
    Severity: 'warning',
    summary: "% would accept a client agent's certificate as that of a server",
    setting: 'tls.internal_rpc.verify_server_hostname is not set',
    Remedy:
      "Check that the servers' certificates have the name server.DATACENTER.DOMAIN. Then set it on all agents, and reload them.",
    Manual: SECURE_SETUP,
  },
  {
    applies: (agent) =>
      agent.Stats.serf_lan?.encrypted === 'false' && !isLocalOnly(agent.DebugConfig.AdvertiseAddrLAN ?? '127.0.0.1'),
    Severity: 'warning',
    summary: 'Anyone who reaches the gossip port of % can join the datacenter',
    setting: 'gossip has no key in "encrypt"',
    Remedy:
      'Create a key with "consul keygen", and introduce it in the three steps of the manual, since an agent is cut off otherwise.',
    Manual: 'guides/tls.md#turn-on-gossip-encryption',
  },
  {
    applies: (agent) => hasOpenHttp(agent) && agent.DebugConfig.ACLsEnabled === true,
    Severity: 'info',
    summary: 'Tokens that are sent to % cross the network unencrypted',
    setting: 'plain HTTP listens on the network',
    Remedy: 'Keep HTTP on loopback, and serve the network with ports.https.',
    Manual: SECURE_SETUP,
  },
]

export const insecureSettings: Check = function* ({ agents }) {
  for (const { applies, summary, setting, ...finding } of WEAKNESSES) {
    const names = agents.filter(applies).map(({ name }) => name)
    if (names.length > 0)
      yield {
        ...finding,
        Check: 'insecure',
        Summary: `${summary.replace('%', () => listOf(names))}, because ${setting}.`,
        Evidence: [`that is so in the running configuration of ${listOf(names)}`],
      }
  }
}

export const privilegedDefaultToken: Check = function* (facts) {
  const names = reportsOf(facts).flatMap(({ name, report }) => (report.IsDefaultTokenPrivileged ? name : []))
  if (names.length === 0) return
  yield {
    Severity: 'critical',
    Check: 'insecure',
    Summary: `Requests without a token have full access at ${listOf(names)}, because the default token is privileged.`,
    Evidence: ['acl.tokens.default, or else the anonymous token, has acl:write'],
    Remedy:
      'Remove acl.tokens.default, or take that policy from the anonymous token. DNS has a token of its own, acl.tokens.dns.',
    Manual: 'guides/access-control.md#give-each-agent-its-tokens',
  }
}

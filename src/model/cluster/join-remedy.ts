/** What to do about a failed join. Its reasons travel as text, through gossip and the HTTP API, as in Consul. */

const RESET = 'An agent reads encrypt only at its first start: also delete serf/*.keyring in its data_dir'

const REMEDIES: readonly [reason: string, remedy: string][] = [
  [
    'No installed keys could decrypt',
    `the gossip keys differ: stop the joining agent, and set its encrypt to the key that 'consul keyring -list' shows in the cluster. ${RESET}`,
  ],
  [
    'Remote state is encrypted',
    "the joining agent has no gossip key: set its encrypt to the key that 'consul keyring -list' shows in the cluster",
  ],
  ['remote state is not encrypted', 'only the joining agent has a gossip key: set the same encrypt on all agents'],
]

export function joinRemedy(error: string): string | undefined {
  return REMEDIES.find(([reason]) => error.includes(reason))?.[1]
}

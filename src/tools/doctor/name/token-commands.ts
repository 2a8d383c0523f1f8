/** The commands that give an agent a token for DNS. */
import { shell } from '../finding.ts'

const POLICY = 'dns-queries'
const RULES = ['node', 'service', 'query'].map((resource) => `${resource}_prefix "" { policy = "read" }`).join(' ')

export interface DnsTokenSupport {
  /** False if a server is Consul 1.16 or older. */
  hasTemplatedPolicies?: boolean
  /** False if the agent is Consul 1.16 or older, whose DNS uses the default token. */
  hasDnsToken?: boolean
}

/** They need `acl:write` and `agent:write`. The secret appears neither in their output nor in a program's arguments. */
export function dnsTokenCommands({ hasTemplatedPolicies = true, hasDnsToken = true }: DnsTokenSupport = {}): string[] {
  const policy = hasTemplatedPolicies ? '-templated-policy=builtin/dns' : `-policy-name=${POLICY}`
  // A pipeline alone would clear the agent's token if no new one could be created.
  const createAndSet = [
    `token=$(consul acl token create -description=DNS ${policy}) &&`,
    `echo "$token" | awk '/^SecretID:/ {printf "%s", $2}' |`,
    `consul acl set-agent-token ${hasDnsToken ? 'dns' : 'default'} -`,
  ].join(' ')
  if (hasTemplatedPolicies) return [createAndSet]
  return [shell`consul acl policy create -name=${POLICY} -rules=${RULES}`, createAndSet]
}

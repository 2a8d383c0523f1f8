/**
 * Default deny with tokens of least privilege. A client agent may write only its node, and has no default token. Each
 * service may write only itself, and the anonymous token may read what DNS needs.
 */
import { reconfigure } from '../lifecycle.ts'
import { type Agent, SERVICES } from '../model.ts'
import { settle, waitUntil } from '../settling.ts'
import type { Walk } from '../walk.ts'
import type { Feature } from './feature.ts'
import { aclSettings } from './security.ts'

const ANONYMOUS_TOKEN = '00000000-0000-0000-0000-000000000002'
/** As in Consul, an agent may ask a follower for a token, and remembers that it does not exist. */
const REPLICATION_MS = 500
const DISCOVERY_RULES = ['node', 'service', 'query'].map((kind) => `${kind}_prefix "" { policy = "read" }`).join('\n')

export interface Token {
  AccessorID: string
  SecretID: string
}

export const LEAST_PRIVILEGE: Feature = {
  chance: 0.4,
  isPortable: true,
  prepare(walk) {
    walk.settings.push((agent) => {
      const token = walk.tokens.get(holderOf(agent))
      return aclSettings(walk, token === undefined ? undefined : { agent: token, ...agent.file.tokens })
    })
  },
  async begin(walk) {
    const clients = walk.model.reachable('client')
    const Policies = [await createPolicy(walk, DISCOVERY_RULES)]
    await walk.insist(walk.server, `PUT /v1/acl/token/${ANONYMOUS_TOKEN}`, { Policies })
    for (const name of [...SERVICES, 'db']) walk.tokens.set(name, (await createServiceToken(walk, name)).SecretID)
    for (const agent of clients) {
      // The agent's later names begin with its ID.
      const rules = `node_prefix "${agent.id}" { policy = "write" } service_prefix "" { policy = "read" }`
      const { SecretID } = await createToken(walk, { Policies: [await createPolicy(walk, rules)] })
      walk.tokens.set(holderOf(agent), SecretID)
      await reconfigure(walk, agent)
    }
    await waitUntil(walk, walk.deadlines.settledAt)
    await settle(walk)
  },
  async obstacle(_walk, [step, ...args]) {
    return step === 'rebuild-servers' && args.includes('empty') ? 'every agent would need new tokens' : undefined
  },
}

const holderOf = ({ id }: Agent) => `agent ${id}`

async function createPolicy(walk: Walk, Rules: string): Promise<{ ID: string }> {
  return { ID: await walk.create(walk.server, 'PUT /v1/acl/policy', { Name: walk.model.unique('policy'), Rules }) }
}

export async function createToken(walk: Walk, grants: object): Promise<Token> {
  const body = await walk.insist(walk.server, 'PUT /v1/acl/token', grants)
  await walk.driver.sleep(REPLICATION_MS)
  return JSON.parse(String(body))
}

export function createServiceToken(walk: Walk, ServiceName: string): Promise<Token> {
  return createToken(walk, { ServiceIdentities: [{ ServiceName }] })
}

export async function deleteToken(walk: Walk, { AccessorID }: Token): Promise<void> {
  await walk.insist(walk.server, `DELETE /v1/acl/token/${AccessorID}`)
}

/** The cluster of the agentless benchmark, and the instances that it registers. */
import { randomUUID } from 'node:crypto'
import type { Disposables } from '../../src/base/disposables.ts'
import type { Agent, Product } from '../table/agents.ts'
import { nodeAddress } from '../table/data.ts'
import { makeSecurity, startClient, startServer, startServers } from '../table/topologies.ts'

const INSTANCES_PER_NODE = 10
const INSTANCES_PER_SERVICE = 20
const WRITERS = 64
/** Three operations each. */
const INSTANCES_PER_TXN = 40
const TXN_WRITERS = 4

const RULES = `
  service_prefix "lease-" { policy = "write" }
  key_prefix "bench/" { policy = "read" }`

export interface Cluster {
  /** The first was the leader at the start. */
  servers: Agent[]
  client: Agent
  /** It may only renew leases and read keys. */
  token: string
}

/** Secured, durable servers and a client agent. @param proconsul the servers' block of that name */
export async function startCluster(
  disposables: Disposables,
  product: Product,
  proconsul?: object,
  size: 1 | 3 = 3,
): Promise<Cluster> {
  const security = await makeSecurity(disposables)
  const { managementToken } = security
  const start = size === 1 ? startServer : startServers
  const servers = [await start(disposables, product, { ...security.server, proconsul }, managementToken)].flat()
  const [leader, token] = [servers[0]!, randomUUID()]
  await security.createTokens(leader)
  await leader.api('PUT', '/v1/acl/policy', { Name: 'instance', Rules: RULES })
  await leader.api('PUT', '/v1/acl/token', { SecretID: token, Policies: [{ Name: 'instance' }] })
  const client = await startClient(disposables, product, leader, 'client', security.client, managementToken)
  return { servers, client, token }
}

export interface Instance {
  node: string
  address: string
  service: string
  id: string
}

/** The instances of a service are on different nodes. @param count how many the group has */
export function instanceOf(group: string, n: number, count: number): Instance {
  const node = n % Math.ceil(count / INSTANCES_PER_NODE)
  const service = `${group}-${Math.floor(n / INSTANCES_PER_SERVICE)}`
  return { node: `${group}-node-${node}`, address: nodeAddress(node), service, id: `${service}-${n}` }
}

export const renewalPath = ({ node, id }: Instance) => `/v1/catalog/renew/service:${id}?node=${node}`

export function register(agent: Agent, instance: Instance, Definition: object): Promise<unknown> {
  return agent.api('PUT', '/v1/catalog/register', registration(instance, Definition))
}

function registration({ node, address, service, id }: Instance, Definition: object) {
  return {
    Node: node,
    Address: address,
    NodeMeta: { 'external-node': 'true' },
    Service: { ID: id, Service: service, Port: 8000 },
    Check: { CheckID: `service:${id}`, Name: 'alive', Status: 'passing', ServiceID: id, Definition },
  }
}

export interface Group {
  count: number
  instanceOf(n: number): Instance
  definitionOf(n: number): object
  onRegistered?(count: number): void
}

export function registerEach(agent: Agent, group: Group): Promise<void> {
  return writeAll(group.count, async (n) => {
    await register(agent, group.instanceOf(n), group.definitionOf(n))
    group.onRegistered?.(1)
  })
}

/** Stores the same rows as `registerEach`, in much less time. */
export function registerInBulk(agent: Agent, group: Group): Promise<void> {
  const operations = (n: number) => {
    const { Node, Address, NodeMeta, Service, Check } = registration(group.instanceOf(n), group.definitionOf(n))
    return [
      { Node: { Verb: 'set', Node: { Node, Address, Meta: NodeMeta } } },
      { Service: { Verb: 'set', Node, Service } },
      { Check: { Verb: 'set', Check: { Node, ...Check } } },
    ]
  }
  const write = async (txn: number) => {
    const first = txn * INSTANCES_PER_TXN
    const length = Math.min(INSTANCES_PER_TXN, group.count - first)
    await agent.api('PUT', '/v1/txn', Array.from({ length }, (_, n) => operations(first + n)).flat())
    group.onRegistered?.(length)
  }
  return writeAll(Math.ceil(group.count / INSTANCES_PER_TXN), write, TXN_WRITERS)
}

/** Runs `write` for 0 to `count` - 1, several at a time. */
export async function writeAll(
  count: number,
  write: (n: number) => Promise<unknown>,
  writers = WRITERS,
): Promise<void> {
  let next = 0
  const work = async () => {
    for (let n = next++; n < count; n = next++) await write(n)
  }
  await Promise.all(Array.from({ length: writers }, work))
}

export async function raftOf(server: Agent): Promise<{ term: number; index: number }> {
  const { raft } = (await server.api<{ Stats: { raft: Record<string, string> } }>('GET', '/v1/agent/self')).Stats
  return { term: Number(raft.term), index: Number(raft.commit_index) }
}

/** How many checks of instances have been written after that index. It lists all checks, so call it between phases. */
export async function checksWrittenAfter(server: Agent, index: number): Promise<number> {
  const checks = await server.api<{ ServiceID: string; ModifyIndex: number }[]>('GET', '/v1/health/state/any')
  return checks.filter(({ ServiceID, ModifyIndex }) => ServiceID !== '' && ModifyIndex > index).length
}

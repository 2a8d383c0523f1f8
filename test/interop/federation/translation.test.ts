/**
 * Compares `translate_wan_addrs` with Consul's recorded answers: each combination of tagged addresses, on every route
 * that returns the nodes or services of another datacenter.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type AgentProcess, CONSUL, startAgentProcess } from '../../support/process.ts'
import { makeUntil } from '../../support/until.ts'
import { consulOutcome } from '../harness/outcomes.ts'

const until = makeUntil(60_000)

const PLAIN = '10.0.0.1'
const PLAIN_PORT = 80
const WAN_PORT = 8443
const TAGGED = {
  wan: '192.0.2.1',
  wan_ipv4: '192.0.2.4',
  wan_ipv6: '2001:db8::6',
  lan_ipv4: '10.0.0.4',
  lan_ipv6: 'fd00::6',
}
const KEYS = Object.keys(TAGGED) as (keyof typeof TAGGED)[]

/** By the name of the node, which has one instance with the same tagged addresses. */
const CASES = new Map<string, Record<string, string>>(
  Array.from({ length: 2 ** KEYS.length }, (_, bits) => {
    const keys = KEYS.filter((_, i) => bits & (1 << i))
    return [keys.join('-') || 'none', Object.fromEntries(keys.map((key) => [key, TAGGED[key]]))]
  }),
).set('copies', { wan: TAGGED.wan, wan_ipv4: PLAIN, lan_ipv4: PLAIN })

interface Endpoint {
  Address: string
  Port: number
}
interface Node {
  Node: string
  Address: string
}
/** For each case that a response has: the node's address, and its service's address and port if the route has them. */
type Addresses = Record<string, string>

const entry = (node: Node, service?: Endpoint): [string, string] => [
  node.Node,
  service ? `${node.Address} ${service.Address} ${service.Port}` : node.Address,
]
const ofHealth = (rows: { Node: Node; Service: Endpoint }[]) => rows.map((row) => entry(row.Node, row.Service))
const ofCatalog = (rows: (Node & { ServiceAddress: string; ServicePort: number })[]) =>
  rows.map((row) => entry(row, { Address: row.ServiceAddress, Port: row.ServicePort }))
const ofNode = ({ Node, Services }: { Node: Node; Services: Record<string, Endpoint> }) => [
  entry(Node, Object.values(Services)[0]),
]
const ofQuery = ({ Nodes }: { Nodes: Parameters<typeof ofHealth>[0] }) => ofHealth(Nodes)

const ROUTES: Record<string, (body: never) => [string, string][]> = {
  'catalog/nodes?dc=dc2': (rows: Node[]) => rows.map((row) => entry(row)),
  'catalog/node/NODE?dc=dc2': ofNode,
  'catalog/node-services/NODE?dc=dc2': ofNode,
  'catalog/service/web?dc=dc2': ofCatalog,
  'catalog/service/web?dc=dc2&cached': ofCatalog,
  'catalog/connect/web?dc=dc2': ofCatalog,
  'health/service/web?dc=dc2': ofHealth,
  'health/service/web?dc=dc2&cached': ofHealth,
  'health/service/web?dc=dc2&index=1': ofHealth,
  'health/connect/web?dc=dc2&index=1': ofHealth,
  'query/there/execute?dc=dc2': ofQuery,
  'query/failover/execute': ofQuery,
  'query/failover/execute?cached': ofQuery,
}

async function must<T>(agent: AgentProcess, method: string, path: string, body?: object): Promise<T> {
  const response = await agent.http(method, `/v1/${path}`, body && JSON.stringify(body))
  assert.equal(response.status, 200, `${path}: ${response.body}`)
  return JSON.parse(response.body || 'null') as T
}

async function register(agent: AgentProcess): Promise<void> {
  for (const [Node, TaggedAddresses] of CASES) {
    const ofService = Object.entries(TaggedAddresses).map(([key, Address]) => [
      key,
      { Address, Port: key === 'wan' ? WAN_PORT : 0 },
    ])
    const Service = {
      Service: 'web',
      Address: PLAIN,
      Port: PLAIN_PORT,
      TaggedAddresses: Object.fromEntries(ofService),
      Connect: { Native: true },
    }
    await must(agent, 'PUT', 'catalog/register', { Node, Address: PLAIN, TaggedAddresses, Service })
  }
  await must(agent, 'POST', 'query', { Name: 'there', Service: { Service: 'web' } })
}

async function read(agent: AgentProcess, route: string): Promise<Addresses> {
  const paths = route.includes('NODE') ? [...CASES.keys()].map((node) => route.replace('NODE', node)) : [route]
  const found = new Map<string, string>()
  for (const path of paths)
    for (const [node, addresses] of ROUTES[route]!(await must<never>(agent, 'GET', path))) found.set(node, addresses)
  return Object.fromEntries([...CASES.keys()].map((node) => [node, found.get(node)!]))
}

/** @returns the addresses by route, with `local` for a read within their own datacenter */
async function scenario(command: string): Promise<Record<string, Addresses>> {
  const agents: AgentProcess[] = []
  try {
    for (const name of ['dc1', 'dc2']) {
      const settings = ['-hcl=translate_wan_addrs = true', '-hcl=ports { grpc_tls = -1 }', '-log-level=err']
      agents.push(await startAgentProcess(['-dev', `-node=${name}`, `-datacenter=${name}`, ...settings], { command }))
    }
    const [here, there] = agents as [AgentProcess, AgentProcess]
    await must(here, 'PUT', `agent/join/127.0.0.1:${there.ports.serfWan}?wan=1`)
    await register(there)
    await must(here, 'POST', 'query', { Name: 'failover', Service: { Service: 'web', Failover: { NearestN: 1 } } })
    await until('dc2 responds', async () => (await here.http('GET', '/v1/catalog/nodes?dc=dc2')).status === 200)
    const outcome: Record<string, Addresses> = { local: await read(there, 'health/service/web?dc=dc2') }
    for (const route of Object.keys(ROUTES)) outcome[route] = await read(here, route)
    return outcome
  } finally {
    await Promise.all(agents.map((agent) => agent.kill()))
  }
}

/** Where Consul returns a LAN address or a copy of the plain one despite a WAN address, that WAN address is expected. */
function withWanFirst(node: string, consuls: string): string {
  const tagged = CASES.get(node)!
  const wan = [tagged.wan_ipv4, tagged.wan].find((address) => address !== undefined && address !== PLAIN)
  return wan === undefined ? consuls : consuls.replace(/10\.0\.0\.\d|fd00::6/g, wan)
}

test('the addresses of another datacenter are translated as in Consul', async () => {
  const { local, ...routes } = await consulOutcome('translation', scenario)
  const ours = await scenario(CONSUL)
  assert.deepEqual(ours.local, local)
  assert.deepEqual(Object.keys(routes), Object.keys(ROUTES))
  for (const [route, consuls] of Object.entries(routes)) {
    const expected = Object.entries(consuls).map(([node, addresses]) => [node, withWanFirst(node, addresses)])
    assert.deepEqual(ours[route], Object.fromEntries(expected), route)
  }
})

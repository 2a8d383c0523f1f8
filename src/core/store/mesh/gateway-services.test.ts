/** Compares the services of wildcard gateways with a model, while instances come and go at random. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '../../../base/random.ts'
import type { NodeService } from '../../../model/catalog/catalog.ts'
import { type ConfigEntry, completeEntry } from '../../../model/config-entries/config-entry.ts'
import { memoryRows } from '../engine/memory.ts'
import { makeStore } from '../store.ts'
import { sampleService } from '../testing/samples.ts'
import { GATEWAY_INDEX_KEY, gatewayMappings } from './gateway-services.ts'

const NAMES = ['api', 'web']
const ROLES = ['plain', 'native', 'sidecar'] as const
const NODES = ['n1', 'n2']
const Services = [{ Name: '*' }]
const ENTRIES: ConfigEntry[] = [
  completeEntry({ Kind: 'proxy-defaults', Name: 'global', Config: { protocol: 'http' } }),
  completeEntry({ Kind: 'ingress-gateway', Name: 'in', Listeners: [{ Port: 80, Protocol: 'http', Services }] }),
  completeEntry({ Kind: 'terminating-gateway', Name: 'out', Services }),
]

function instanceOf(name: string, role: (typeof ROLES)[number]): NodeService {
  const { Service } = sampleService('', name, `${name}-${role}`)
  if (role !== 'sidecar') return { ...Service, Connect: { ...Service.Connect, Native: role === 'native' } }
  const proxy = { ...Service.Proxy, DestinationServiceName: name }
  return { ...Service, Kind: 'connect-proxy', Service: `${name}-proxy`, Proxy: proxy }
}

test('"*" gives an ingress gateway the services in the mesh, and a terminating gateway those outside', () => {
  const random = seededRandom(1)
  const pick = <T>(items: readonly T[]) => items[random.int(items.length)]!
  const store = makeStore(memoryRows())
  let index = 0
  for (const Entry of ENTRIES) store.apply(++index, { type: 'ConfigEntry', body: { Op: 'upsert', Entry } })
  const registered = new Set<string>()
  const having = (...roles: string[]) =>
    NAMES.filter((name) => roles.some((role) => NODES.some((node) => registered.has(`${node} ${name} ${role}`))))
  const mapped = (gateway: string) =>
    store.read((txn) => [...gatewayMappings(txn, gateway)].flatMap((row) => (row.FromWildcard ? row.Service.Name : [])))

  for (let step = 0; step < 600; step++) {
    const [Node, name, role] = [pick(NODES), pick(NAMES), pick(ROLES)]
    const Service = instanceOf(name, role)
    const before = [mapped('in'), mapped('out')].join(' ')
    // Mostly removals, so that services often lose their last instance.
    if (random.int(3) === 0) {
      registered.add(`${Node} ${name} ${role}`)
      store.apply(++index, { type: 'Register', body: { Node, Address: '10.0.0.1', Service } })
    } else {
      registered.delete(`${Node} ${name} ${role}`)
      store.apply(++index, { type: 'Deregister', body: { Node, ServiceID: Service.ID } })
    }
    const expected = [having('native', 'sidecar'), having('plain')]
    assert.deepEqual([mapped('in'), mapped('out')], expected, `step ${step}`)
    const tableIndex = store.read((txn) => txn.tableIndex(GATEWAY_INDEX_KEY))
    if (expected.join(' ') !== before) assert.equal(tableIndex, index, 'a change wakes the blocking queries')
  }
})

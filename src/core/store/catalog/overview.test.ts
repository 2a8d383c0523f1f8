import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { drain } from '../../../base/slices.ts'
import { NO_SERVICE, type NodeService } from '../../../model/catalog/catalog.ts'
import { NO_CHECK } from '../../../model/catalog/health.ts'
import { memoryRows } from '../engine/memory.ts'
import { makeStore } from '../store.ts'
import { catalogOverview } from './catalog-overview.ts'
import { serviceDump } from './overview.ts'
import { serviceUsage } from './usage.ts'

function catalog() {
  const store = makeStore(memoryRows())
  let index = 10
  const register = (Node: string, Service: Partial<NodeService>, checks: [id: string, status: string][] = []) =>
    store.apply(++index, {
      type: 'Register',
      body: {
        Datacenter: 'dc1',
        Node,
        Address: '10.0.0.1',
        Service: { ...NO_SERVICE, ID: Service.Service ?? '', ...Service },
        Checks: checks.map(([CheckID, Status]) => ({
          ...NO_CHECK,
          Node,
          CheckID,
          Name: CheckID,
          Status,
          ServiceID: Service.Service ?? '',
          ServiceName: Service.Service ?? '',
        })),
      },
    })
  register('a', { Service: 'consul' })
  register('a', { Service: 'web' }, [['web up', 'critical']])
  register('b', { Service: 'web' }, [
    ['web up', 'passing'],
    ['web fast', 'warning'],
  ])
  register('b', { Service: 'Web', ID: 'second', Connect: { Native: true, SidecarService: null } })
  register('b', {
    Service: 'web-proxy',
    Kind: 'connect-proxy',
    Port: 1,
    Proxy: { ...NO_SERVICE.Proxy, DestinationServiceName: 'web' },
  })
  return store
}

test('the gateways of a kind are listed without a scan of all instances', (t) => {
  const store = catalog()
  const registrations = [
    ['c', 'mesh-gateway'],
    ['a', 'mesh-gateway'],
    ['b', 'mesh-gateway'],
    ['b', 'ingress-gateway'],
  ] as const
  for (const [at, [Node, Kind]] of registrations.entries()) {
    const Service = { ...NO_SERVICE, ID: 'gateway', Service: 'gateway', Kind }
    store.apply(100 + at, { type: 'Register', body: { Datacenter: 'dc1', Node, Address: '10.0.0.1', Service } })
  }
  store.read((txn) => {
    const { mock } = t.mock.method(txn, 'prefix')
    const { Nodes } = drain(serviceDump(txn, 'mesh-gateway'))
    assert.deepEqual(
      Nodes?.map(({ Node }) => Node.Node),
      ['a', 'c'],
    )
    assert.ok(mock.calls.every(({ arguments: [table] }) => table !== 'services'))
  })
})

suite('catalog statistics', () => {
  test('usage counts service names, instances by kind, and nodes', () => {
    const { index, usage } = catalog().read((txn) => serviceUsage(txn))
    assert.equal(index, 15)
    assert.deepEqual(usage, {
      Services: 3,
      ServiceInstances: 5,
      ConnectServiceInstances: {
        'connect-proxy': 1,
        'connect-native': 1,
        'api-gateway': 0,
        'ingress-gateway': 0,
        'mesh-gateway': 0,
        'terminating-gateway': 0,
      },
      BillableServiceInstances: 3,
      Nodes: 2,
    })
  })

  test('the overview counts instances by their worst check, and checks by name', () => {
    const { Nodes, Services, Checks } = catalog().read((txn) => drain(catalogOverview(txn)))
    const numbers = (list: typeof Nodes) =>
      list!.map(({ Name, Total, Passing, Warning, Critical }) => [Name, Total, Passing, Warning, Critical])
    assert.deepEqual(numbers(Nodes), [['', 2, 2, 0, 0]])
    assert.deepEqual(numbers(Services), [
      ['Web', 1, 1, 0, 0],
      ['consul', 1, 1, 0, 0],
      ['web', 2, 0, 1, 1],
      ['web-proxy', 1, 1, 0, 0],
    ])
    assert.deepEqual(numbers(Checks), [
      ['web fast', 1, 0, 1, 0],
      ['web up', 2, 1, 0, 1],
    ])
  })

  test('a repeated overview shows each change of a node, an instance or a check', () => {
    const store = catalog()
    let index = 100
    const register = (body: object) =>
      store.apply(++index, { type: 'Register', body: { Datacenter: 'dc1', Node: 'a', Address: '10.0.0.1', ...body } })
    const check = (Status: string, ServiceID = '', Name = 'disk') =>
      register({ Checks: [{ ...NO_CHECK, Node: 'a', CheckID: 'disk', Name, Status, ServiceID }] })
    const counts = () => {
      const { Nodes, Services, Checks } = store.read((txn) => drain(catalogOverview(txn)))
      return [Nodes![0]!.Total, Nodes![0]!.Critical, Services!.length, Checks![0]!.Name, Checks![0]!.Critical]
    }
    assert.deepEqual(counts(), [2, 0, 4, 'web fast', 0])
    check('passing')
    assert.deepEqual(counts(), [2, 0, 4, 'disk', 0])
    check('critical')
    assert.deepEqual(counts(), [2, 1, 4, 'disk', 1])
    check('critical', '', 'cpu')
    assert.deepEqual(counts(), [2, 1, 4, 'cpu', 1])
    check('critical', 'web', 'cpu')
    assert.deepEqual(counts(), [2, 0, 4, 'cpu', 1])
    register({ Node: 'c' })
    assert.deepEqual(counts(), [3, 0, 4, 'cpu', 1])
    register({ Service: { ...NO_SERVICE, ID: 'db', Service: 'db' } })
    assert.deepEqual(counts(), [3, 0, 5, 'cpu', 1])
    register({ Service: { ...NO_SERVICE, ID: 'web', Service: 'db' } })
    const { Services } = store.read((txn) => drain(catalogOverview(txn)))
    assert.equal(Services!.find(({ Name }) => Name === 'web')!.Total, 1)
    store.apply(++index, { type: 'Deregister', body: { Datacenter: 'dc1', Node: 'c' } })
    assert.equal(counts()[0], 2)
  })

  test('the overview of an empty catalog is empty', () => {
    const nothing = makeStore(memoryRows()).read((txn) => drain(catalogOverview(txn)))
    assert.deepEqual(nothing, { Nodes: null, Services: null, Checks: null })
  })
})

import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { ServiceExports, SPARE_MARKS_MAX } from '../../../core/peering/export-services.ts'
import type { CheckServiceNode } from '../../../model/catalog/health-methods.ts'
import type { Command } from '../../../model/command.ts'
import {
  type PeerResource,
  type PeerResourceType,
  RESOURCE_URLS,
  resourceIdOf,
} from '../../../model/peering/peer-stream.ts'
import { PeerCluster } from '../../../sim/peering/cluster.ts'
import {
  check,
  deleteEntry,
  deletePeering,
  deregister,
  initialize,
  instance,
  peeringRow,
  register,
  setCheck,
  setEntry,
  setExports,
  setRoots,
  sidecarOf,
  uuidOf,
  writePeering,
} from '../../../sim/peering/commands.ts'
import { World } from '../../../sim/world.ts'
import { openExporter } from './exporter.ts'

const DOMAIN = `${uuidOf(7)}.consul`
const WEST = peeringRow('west', uuidOf(1))
const GATEWAY = { Kind: 'mesh-gateway', Service: 'gateway', Address: '10.0.0.9', Port: 8443 } as const

/** The peer reads only during `pull`. */
function setUp(commands: Command[], types = Object.keys(RESOURCE_URLS) as PeerResourceType[]) {
  const world = new World()
  const cluster = new PeerCluster(world)
  const write = (...all: Command[]) => {
    for (const result of all.map((command) => cluster.write(command)))
      assert.notEqual(result.kind, 'failed', JSON.stringify(result))
  }
  write(...initialize(uuidOf(7)), writePeering(WEST), ...commands)
  let received: PeerResource[] | undefined
  let isWoken = false
  const read = () => {
    isWoken = received === undefined
    if (received === undefined) return
    for (let next = exporter.next(); next !== undefined; next = exporter.next()) received.push(next)
  }
  const { host, store } = cluster
  const exporter = openExporter({ host, store, peering: WEST, datacenter: 'dc1', connect: true }, read)
  for (const type of types) exporter.subscribe(type)
  async function pull(): Promise<PeerResource[]> {
    const resources: PeerResource[] = []
    received = resources
    if (isWoken) read()
    await world.run(world.now + 60_000)
    received = undefined
    return resources
  }
  /** Each resource as `[ID, content]`, with instances as "node/ID status". */
  const summary = async () => (await pull()).map((each) => [resourceIdOf(each), contentOf(each)] as const)
  return { world, cluster, exporter, write, pull, summary }
}

function contentOf(resource: PeerResource): unknown {
  if (resource.type === 'service-list') return resource.Services
  if (resource.type === 'server-addresses') return resource.Addresses
  if (resource.type === 'trust-bundle') return [resource.Bundle.TrustDomain, resource.Bundle.RootPEMs]
  return resource.Nodes.map(
    ({ Node, Service, Checks }) => `${Node.Node}/${Service.ID} ${Checks[0]?.Status ?? 'unchecked'}`,
  )
}

function instancesIn(resources: PeerResource[], name: string): CheckServiceNode[] | undefined {
  return resources.flatMap((each) => (each.type === 'service' && each.Name === name ? [each.Nodes] : [])).at(-1)
}

const LIST = 'exported-service-list'

suite('what is exported', () => {
  test('a named service is listed without instances, and other services and peers stay private', async () => {
    const { summary, write, exporter } = setUp([
      ...['web', 'secret', 'theirs', 'consul'].map((name) => register(instance('n1', name))),
      setExports({ west: ['web', 'absent', 'consul'], east: ['theirs', '*'], West: ['secret'] }),
    ])
    assert.deepEqual(Object.fromEntries(await summary()), {
      web: ['n1/web passing'],
      absent: [],
      'web-sidecar-proxy': [],
      'absent-sidecar-proxy': [],
      [LIST]: ['absent', 'web'],
    })
    assert.deepEqual(exporter.exported(), ['absent', 'web'])
    write(register(instance('n1', 'secret', 'critical')), register(instance('n2', 'theirs')))
    assert.deepEqual(await summary(), [])
  })

  test('the wildcard leaves out consul, proxies, gateways and imports, and follows the catalog', async () => {
    const imported = register(instance('n1', 'foreign'))
    const { summary, write } = setUp([
      ...['web', 'consul', 'Consul', 'fake-sidecar-proxy'].map((name) => register(instance('n1', name))),
      register(instance('n1', sidecarOf('web', { Service: 'proxy' }))),
      register(instance('n1', { Kind: 'ingress-gateway', Service: 'ingress' })),
      { ...imported, body: { ...imported.body, PeerName: 'east' } } as Command,
      setExports({ west: ['*'] }),
    ])
    assert.deepEqual(Object.fromEntries(await summary()), {
      web: ['n1/web passing'],
      'web-sidecar-proxy': [],
      [LIST]: ['web'],
    })
    write(register(instance('n2', 'api', null)), deregister('n1', { ServiceID: 'web' }))
    assert.deepEqual(await summary(), [
      ['api', ['n2/api unchecked']],
      ['web', []],
      ['api-sidecar-proxy', []],
      [LIST, ['api']],
    ])
  })

  test('an instance has one check without output, and no mesh settings or virtual IP', async () => {
    const TaggedAddresses = { wan: { Address: '1.2.3.4', Port: 1 } }
    const { pull } = setUp([
      register(instance('n1', { Service: 'web', Connect: { Native: true }, TaggedAddresses, Tags: ['a'] })),
      setCheck(check('n1', 'disk', 'warning', { Output: 'private', Notes: 'private' })),
      setExports({ west: ['web'] }),
    ])
    const [{ Node, Service, Checks }] = instancesIn(await pull(), 'web') as [CheckServiceNode]
    const expected = instance('n1', {
      Service: 'web',
      TaggedAddresses,
      Tags: ['a'],
      Weights: { Passing: 1, Warning: 1 },
    })
    assert.deepEqual([Node, Service], [expected.Node, expected.Service])
    const own = { Name: 'overall-check', ServiceID: 'web', ServiceName: 'web' }
    assert.deepEqual(Checks, [check('n1', 'web:overall-check', 'warning', own)])
  })

  test('an instance in maintenance is sent as critical', async () => {
    const { summary, write } = setUp([register(instance('n1', 'web')), setExports({ west: ['web'] })])
    await summary()
    for (const maintenance of [
      check('n1', '_node_maintenance', 'critical'),
      check('n1', '_service_maintenance:web', 'critical', { ServiceID: 'web' }),
    ]) {
      write(setCheck(maintenance))
      assert.deepEqual(await summary(), [['web', ['n1/web critical']]])
      write(deregister('n1', { CheckID: maintenance.CheckID }))
      assert.deepEqual(await summary(), [['web', ['n1/web passing']]])
    }
  })

  test('changed output wakes nobody, and a check that leaves the worst status unchanged sends nothing', async () => {
    const { summary, write, world } = setUp([register(instance('n1', 'web', 'critical')), setExports({ west: ['*'] })])
    await summary()
    const { events } = world
    write(setCheck(check('n1', 'service:web', 'critical', { ServiceID: 'web', Output: 'other' })))
    assert.deepEqual([await summary(), world.events], [[], events])
    write(setCheck(check('n1', 'disk', 'warning')))
    assert.deepEqual(await summary(), [])
  })

  test('nothing is sent of a type without a subscription, or for a peering that has ended', async () => {
    const { summary, write, exporter } = setUp(
      [register(instance('n1', 'web')), setExports({ west: ['*'] }), setRoots(['a'])],
      ['service-list'],
    )
    assert.deepEqual(await summary(), [[LIST, ['web']]])
    exporter.subscribe('service')
    assert.deepEqual((await summary())[0], ['web', ['n1/web passing']])
    write(deletePeering(WEST), register(instance('n2', 'web')))
    assert.deepEqual(await summary(), [])
  })

  test('the trust bundle and the server addresses follow their sources', async () => {
    const server = (node: string, Address: string) =>
      register(instance({ Node: node, Address }, { Service: 'consul', Meta: { grpc_tls_port: '8503' } }))
    const { summary, write, cluster } = setUp(
      [setRoots(['a']), server('s1', '10.0.0.1')],
      ['trust-bundle', 'server-addresses'],
    )
    assert.deepEqual(await summary(), [
      ['roots', [DOMAIN, ['a']]],
      ['server-addrs', ['10.0.0.1:8503']],
    ])
    write(setRoots(['b', 'a'], cluster.store), server('s2', '::1'))
    assert.deepEqual(await summary(), [
      ['roots', [DOMAIN, ['b', 'a']]],
      ['server-addrs', ['10.0.0.1:8503', '[::1]:8503']],
    ])
    write(deregister('s1'), deregister('s2'))
    assert.deepEqual(await summary(), [])
  })
})

suite('synthetic sidecars', () => {
  const identity = (name: string) => `spiffe://${DOMAIN}/ns/default/dc/dc1/svc/${name}`
  const gatewayIdentity = `spiffe://${DOMAIN}/gateway/mesh/dc/dc1`

  test('a mesh service has one per gateway, with its address and health', async () => {
    const { pull, summary, write } = setUp([
      register(instance('n1', sidecarOf('web'))),
      register(instance('g1', { ...GATEWAY, Meta: { private: 'yes' } })),
      setExports({ west: ['web'] }),
    ])
    const PeerMeta = {
      SNI: [`web.default.default.west.external.${DOMAIN}`],
      SpiffeID: [identity('web'), gatewayIdentity],
      Protocol: 'tcp',
    }
    const expected = sidecarOf('web', {
      ID: 'web-sidecar-proxy-instance-0',
      Address: '10.0.0.9',
      Port: 8443,
      Weights: { Passing: 1, Warning: 1 },
      Proxy: { DestinationServiceName: 'web', DestinationServiceID: 'web-instance-0' },
      Connect: { PeerMeta },
    })
    assert.deepEqual(instancesIn(await pull(), 'web-sidecar-proxy')?.[0]?.Service, instance('g1', expected).Service)
    write(register(instance('g2', GATEWAY)), setCheck(check('g1', 'serfHealth', 'critical')))
    assert.deepEqual(await summary(), [
      ['web-sidecar-proxy', ['g1/web-sidecar-proxy-instance-0 critical', 'g2/web-sidecar-proxy-instance-1 passing']],
    ])
    write(deregister('n1'))
    assert.deepEqual(await summary(), [['web-sidecar-proxy', []]])
  })

  test("a sidecar never carries an older version of its gateway's node than the resource before it", async () => {
    const { pull, write } = setUp([register(instance('g1', GATEWAY)), setExports({ west: ['web', 'db'] })])
    await pull()
    write(register(instance('n1', sidecarOf('web'))), register(instance({ Node: 'g1', Address: '10.0.0.2' }, 'db')))
    const nodes = (await pull()).flatMap((each) => (each.type === 'service' ? each.Nodes : []))
    assert.deepEqual(new Set(nodes.map(({ Node }) => Node.Address)), new Set(['10.0.0.2']))
  })

  test('identities and protocol follow the whole discovery chain', async () => {
    const redirect = (Name: string, Redirect: object) => setEntry({ Kind: 'service-resolver', Name, Redirect })
    const { pull, write } = setUp([
      register(instance('g1', GATEWAY)),
      redirect('web', { Service: 'middle' }),
      setExports({ west: ['web'] }),
    ])
    const meta = async () =>
      instancesIn(await pull(), 'web-sidecar-proxy')?.map(({ Service }) => Service.Connect.PeerMeta)
    assert.deepEqual((await meta())?.[0]?.SpiffeID, [identity('web'), gatewayIdentity, identity('middle')])
    write(setEntry({ Kind: 'proxy-defaults', Name: 'global', Config: { protocol: 'http' } }))
    const [http] = (await meta())!
    assert.deepEqual([http?.Protocol, http?.SpiffeID], ['http', [identity('web'), gatewayIdentity]])
    write(redirect('middle', { Service: 'consul' }))
    assert.deepEqual(await meta(), [])
  })

  test('a service behind a terminating gateway has them', async () => {
    const { summary, write } = setUp([register(instance('g1', GATEWAY)), setExports({ west: ['db'] })])
    await summary()
    const entry = { Kind: 'terminating-gateway' as const, Name: 'out', Services: [{ Name: 'db' }] }
    write(setEntry(entry))
    assert.deepEqual(await summary(), [['db-sidecar-proxy', ['g1/db-sidecar-proxy-instance-0 passing']]])
    write(deleteEntry(entry))
    assert.deepEqual(await summary(), [['db-sidecar-proxy', []]])
  })

  test('under the wildcard, a service with a resolver keeps them while it has no instances', async () => {
    const resolver = { Kind: 'service-resolver', Name: 'web' } as const
    const { summary, write, exporter } = setUp([
      ...[register(instance('g1', GATEWAY)), register(instance('n1', 'web'))],
      ...[setEntry(resolver), setExports({ west: ['*'] })],
    ])
    await summary()
    write(deregister('n1'))
    assert.deepEqual([await summary(), exporter.exported()], [[['web', []]], ['web']])
    write(deleteEntry(resolver))
    assert.deepEqual(await summary(), [[LIST, []]])
    // The peer has deleted the sidecars with the name, so they are sent again although they are the same.
    write(register(instance('n1', 'web')), setEntry(resolver))
    assert.deepEqual(Object.fromEntries(await summary()), {
      web: ['n1/web passing'],
      'web-sidecar-proxy': ['g1/web-sidecar-proxy-instance-0 passing'],
      [LIST]: ['web'],
    })
  })
})

suite('a slow peer, and a replaced state', () => {
  test('a peer that was not reading gets only the newest version, and nothing that was withdrawn', async () => {
    const { summary, write } = setUp([setExports({ west: ['web', 'db'] })])
    await summary()
    for (let i = 0; i < 100; i++) write(register(instance('n1', 'web', i % 2 ? 'warning' : 'passing')))
    write(register(instance('n1', 'db')), setExports({ west: ['web'] }))
    assert.deepEqual(Object.fromEntries(await summary()), { web: ['n1/web warning'], [LIST]: ['web'] })
  })

  test('names that come and go meanwhile cost bounded memory', () => {
    const { cluster, write, exporter } = setUp([setExports({ west: ['*'] })])
    exporter.close()
    const core = new ServiceExports(cluster.store, { peering: WEST, datacenter: 'dc1', connect: true }, () => {})
    core.subscribe('service')
    while (core.step(0) !== false);
    let most = 0
    for (let i = 0; i < SPARE_MARKS_MAX + 100; i++) {
      write(register(instance('n1', { ID: 'same', Service: `job-${i}` }, null)))
      most = Math.max(most, core.markCount)
    }
    assert.ok(most <= SPARE_MARKS_MAX + 10, `${most} marks`)
    const sent: string[] = []
    for (let next = core.step(0); next !== false; next = core.step(0)) if (next !== true) sent.push(resourceIdOf(next))
    const last = `job-${SPARE_MARKS_MAX + 99}`
    assert.deepEqual(sent, [last, `${last}-sidecar-proxy`])
  })

  test('a restore withdraws what the restored state does not export, and the exporter comes to rest', async () => {
    const { summary, write, cluster, world } = setUp(
      [...['web', 'db'].map((name) => register(instance('n1', name))), setExports({ west: ['web'] })],
      ['service', 'service-list'],
    )
    const snapshot = cluster.snapshot()
    write(setExports({ west: ['web', 'db'] }), register(instance('n2', 'web')))
    await summary()
    cluster.restore(snapshot)
    assert.deepEqual(Object.fromEntries(await summary()), { web: ['n1/web passing'], [LIST]: ['web'] })
    const { events } = world
    write(register(instance('n3', 'db')))
    assert.deepEqual([await summary(), world.events], [[], events])
    write(register(instance('n3', 'web')))
    assert.deepEqual(await summary(), [['web', ['n1/web passing', 'n3/web passing']]])
  })

  test('the first list is complete, although a large catalog takes many slices', async () => {
    const many = Array.from({ length: 1500 }, (_, i) => [instance(`n${i}`, 'big'), instance(`n${i}`, `s${i}`)])
    const { pull } = setUp([...many.flat().map(register), setExports({ west: ['*'] })])
    const resources = await pull()
    const lists = resources.flatMap((each) => (each.type === 'service-list' ? [each.Services.length] : []))
    assert.deepEqual([lists, instancesIn(resources, 'big')?.length], [[1501], 1500])
  })
})

import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { allowAll } from '../../../core/acl/authorizer.ts'
import { exportedServicesMethods } from '../../../core/methods/peering/exported-services.ts'
import { QUEUED_MAX } from '../../../core/peering/import.ts'
import { IN_FLIGHT_MAX } from '../../../core/peering/import-in-flight.ts'
import type { Command } from '../../../model/command.ts'
import { deletePeering, instance, register, setEntry, sidecarOf, uuidOf } from '../../../sim/peering/commands.ts'
import { importingCluster, list, service, WEST } from './importer.testing.ts'

const sidecar = (name: string) => service(`${name}-sidecar-proxy`, instance('g1', sidecarOf(name)))

suite('importing services', () => {
  test('each instance is one registration, and many share a commit', async () => {
    const { open, cluster, proposed, imports } = importingCluster()
    const services = Array.from({ length: 100 }, (_, s) =>
      service(`s${s}`, ...Array.from({ length: 10 }, (_, i) => instance({ Node: `n${i}`, ID: uuidOf(i) }, `s${s}`))),
    )
    const { send } = open()
    assert.deepEqual(new Set(await send(...services)), new Set(['ok']))
    assert.deepEqual(proposed(), Array(1000).fill('Register'))
    assert.ok(cluster.batches <= 6, `${cluster.batches} commits`)
    assert.equal(imports().length, 1000)
    await send(...services)
    assert.deepEqual(proposed(), [], 'nothing is written twice')
  })

  test('only differences are written, and a node goes with its last instance', async () => {
    const { open, proposed, imports, nodes } = importingCluster()
    const { send } = open()
    await send(service('web', instance('n1', 'web'), instance('n2', 'web')), service('db', instance('n1', 'db')))
    proposed()
    await send(service('web', instance('n1', 'web', null), instance('n2', 'web')))
    assert.deepEqual(
      [proposed(), imports()],
      [['Deregister'], ['n1/db db passing', 'n1/web web', 'n2/web web passing']],
    )
    await send(service('web'))
    assert.deepEqual([imports(), nodes()], [['n1/db db passing'], ['n1']])
  })

  test('the list of imports names each service once, without its sidecar', async () => {
    const { open, store } = importingCluster()
    const listed = () => store.read((txn) => exportedServicesMethods['Internal.ListImports'].run(txn, {}, allowAll))
    const before = listed()
    await open().send(service('web', instance('n1', 'web'), instance('n2', 'web')), sidecar('web'), sidecar('db'))
    assert.deepEqual(
      listed().Services,
      ['db', 'web'].map((Service) => ({ Service, SourcePeer: 'west' })),
    )
    assert.ok(listed().Index > before.Index)
  })

  test('a received maintenance status is stored as critical', async () => {
    const { open, imports } = importingCluster()
    await open().send(service('web', instance('n1', 'web', 'maintenance')))
    assert.deepEqual(imports(), ['n1/web web critical'])
  })

  test('a list removes unlisted services, also those still in flight, and spares the sidecars of listed ones', async () => {
    const { open, imports, nodes, virtualIp } = importingCluster()
    const { send, importer } = open()
    await send(
      service('Web', instance('n1', 'Web')),
      sidecar('web'),
      service('db', instance('n2', 'db')),
      sidecar('db'),
      list('web'),
    )
    assert.deepEqual(imports(), ['g1/web-sidecar-proxy web-sidecar-proxy passing', 'n1/Web Web passing'])
    assert.deepEqual([nodes(), importer.imported(), virtualIp('db')], [['g1', 'n1'], ['web'], undefined])
  })

  test('a node survives when one service leaves it while another arrives', async () => {
    for (const order of [
      [0, 1],
      [1, 0],
    ]) {
      const { open, imports } = importingCluster()
      const { send } = open()
      await send(service('old', instance('n1', 'old')))
      await send(...order.map((i) => [service('old'), service('new', instance('n1', 'new'))][i]!))
      assert.deepEqual(imports(), ['n1/new new passing'])
    }
  })

  test('a node that changes and changes back while the first change is in flight ends as sent last', async () => {
    const { open, instances } = importingCluster()
    const { send } = open()
    const at = (Address: string, name: string) => service(name, instance({ Node: 'n1', Address }, name))
    await send(at('10.0.0.1', 'a'), at('10.0.0.1', 'b'))
    await send(at('10.0.0.2', 'a'), at('10.0.0.1', 'b'))
    assert.equal(instances()[0]?.Node.Address, '10.0.0.1')
  })

  test('a node ID that moves to another name deletes no instance of another service', async () => {
    const { open, imports } = importingCluster()
    const on = (Node: string, name: string) => service(name, instance({ Node, ID: uuidOf(5) }, name))
    assert.deepEqual(await open().send(on('n1', 'a'), on('n2', 'b')), ['ok', 'ok'])
    assert.deepEqual(imports(), ['n1/a a passing', 'n2/b b passing'])
  })

  test('a service ID that moves to another service is not removed with the old one', async () => {
    const { open, imports, store } = importingCluster()
    const { send } = open()
    await send(service('a', instance('n1', { Service: 'a', ID: 'x' })))
    await send(service('b', instance('n1', { Service: 'b', ID: 'x' })), service('a'))
    assert.deepEqual(imports(), ['n1/x b passing'])
    assert.equal(
      store.read((txn) => txn.tableIndex('peer.west:service.a')),
      0,
    )
  })

  test('a service that changes faster than Raft commits skips versions, and each is acknowledged', async () => {
    const { open, proposed, instances } = importingCluster()
    const versions = Array.from({ length: 50 }, (_, Port) => service('web', instance('n1', { Service: 'web', Port })))
    assert.deepEqual(await open().send(...versions), Array(50).fill('ok'))
    assert.deepEqual([proposed().length, instances()[0]?.Service.Port], [2, 49])
  })

  test('a change of only a socket path or a locality is stored', async () => {
    const { open, instances, proposed } = importingCluster()
    const { send } = open()
    const web = (Zone: string, SocketPath: string) =>
      service('web', instance({ Node: 'n1', Locality: { Region: 'r', Zone } }, { Service: 'web', SocketPath }))
    for (const [zone, path] of [
      ['a', '/a'],
      ['b', '/a'],
      ['b', '/b'],
    ] as const) {
      await send(web(zone, path))
      assert.deepEqual(
        instances().map(({ Node, Service }) => [Node.Locality?.Zone, Service.SocketPath]),
        [[zone, path]],
      )
    }
    proposed()
    await send(web('b', '/b'))
    assert.deepEqual(proposed(), [])
  })

  test('named ports are stored only if every server keeps them', async () => {
    const Ports = [{ Name: 'http', Port: 81, Default: true }]
    for (const keeps of [true, false]) {
      const { open, instances } = importingCluster()
      await open({ keepsPorts: () => keeps }).send(service('web', instance('n1', { Service: 'web', Port: 0, Ports })))
      const { Service } = instances()[0]!
      assert.deepEqual([Service.Port, Service.Ports], [81, keeps ? Ports : undefined])
    }
  })
})

suite('virtual IPs of imports', () => {
  test('a service keeps its address while it has sidecars but no instances', async () => {
    const { open, virtualIp, proposed } = importingCluster()
    const { send } = open()
    await send(service('web', instance('n1', 'web')), sidecar('web'))
    assert.equal(virtualIp('web'), '240.0.0.1')
    await send(service('web'), sidecar('other'))
    assert.deepEqual([virtualIp('web'), virtualIp('other')], ['240.0.0.1', '240.0.0.2'])
    proposed()
    await send(sidecar('web'))
    assert.deepEqual(proposed(), [])
  })

  test("beside Consul's servers, no sidecar is logged that they would add to a terminating gateway", async () => {
    const local = [
      register(instance('n1', { Service: 'edge', Kind: 'mesh-gateway' })),
      ...['consul', 'web'].map((name) => register(instance('n1', name))),
    ]
    const wildcard = setEntry({ Kind: 'terminating-gateway', Name: 'egress', Services: [{ Name: '*' }] })
    async function accepted(commands: Command[], isMixed: boolean): Promise<string[]> {
      const { open, virtualIp } = importingCluster(commands)
      const names = ['edge', 'consul', 'web', 'other']
      const replies = await open({ isMixed: () => isMixed }).send(...names.map(sidecar))
      for (const [i, name] of names.entries())
        assert.match(replies[i]!, virtualIp(name) ? /^ok$/ : /terminating gateway/)
      return names.filter((name) => virtualIp(name))
    }
    assert.deepEqual(await accepted([...local, wildcard], true), ['web', 'other'])
    assert.equal((await accepted([...local, wildcard], false)).length, 4)
    assert.equal((await accepted(local, true)).length, 4)
  })

  test('the address of a service that never had instances is freed with its sidecars', async () => {
    const { open, virtualIp, nodes } = importingCluster()
    const { send } = open()
    await send(sidecar('web'))
    await send(service('web-sidecar-proxy'))
    assert.deepEqual([virtualIp('web'), nodes()], [undefined, []])
  })
})

suite('streams that end', () => {
  test('a new importer waits for the proposals of the previous one', async () => {
    const { open, world, cluster, imports, nodes } = importingCluster()
    const first = open()
    await first.send()
    first.importer.accept(service('web', instance('n1', 'web')), 100, () => assert.fail('replied after close'))
    await world.run(Infinity, () => cluster.inFlight > 0)
    first.importer.close()
    await open().send(list())
    assert.deepEqual([imports(), nodes()], [[], []])
  })

  test('a new importer removes the nodes and virtual IPs that an interrupted one has left', async () => {
    const { body } = register(instance('g1', sidecarOf('web')))
    const { open, nodes, virtualIp } = importingCluster([
      { type: 'Register', body: { ...body, PeerName: 'west' } } as Command,
      { type: 'Deregister', body: { Node: 'g1', ServiceID: 'web-sidecar-proxy', PeerName: 'west' } },
    ])
    assert.deepEqual([nodes(), virtualIp('web')], [['g1'], '240.0.0.1'])
    await open().send()
    assert.deepEqual([nodes(), virtualIp('web')], [[], undefined])
  })

  test('a rejected proposal or a restore ends the stream, once', async () => {
    for (const fault of ['leadership', 'restored']) {
      const { open, world, cluster } = importingCluster()
      const { send, importer, events } = open()
      await send()
      if (fault === 'restored') cluster.restore(cluster.snapshot())
      else {
        importer.accept(service('web', instance('n1', 'web'), instance('n2', 'web')), 100, () => assert.fail('replied'))
        await world.run(Infinity, () => cluster.inFlight > 0)
        cluster.dropProposals(1)
      }
      assert.deepEqual(await send(list()), [undefined])
      assert.equal(events.length, 1)
      assert.match(events[0]!, new RegExp(fault))
    }
  })

  test('nothing is written for a peering that has ended', async () => {
    const { open, cluster, proposed } = importingCluster()
    const { send } = open()
    cluster.write(deletePeering(WEST))
    await send(service('web', instance('n1', 'web')))
    assert.deepEqual(proposed(), [])
  })

  test('changes of a node with many instances are committed one at a time', async () => {
    const { open, cluster } = importingCluster()
    const { send } = open()
    await send(
      service('web', ...Array.from({ length: 600 }, (_, n) => instance('n1', { Service: 'web', ID: `w${n}` }))),
    )
    const before = cluster.batches
    await send(
      ...Array.from({ length: 20 }, (_, n) => service(`s${n}`, instance({ Node: 'n1', Address: `a${n}` }, `s${n}`))),
    )
    assert.equal(cluster.batches - before, 20)
  })

  test('a slow log fills a bounded window, and then stops the stream from reading', async () => {
    const { open, cluster, world, settle, imports } = importingCluster()
    const { send, importer, events } = open()
    await send()
    cluster.commitMs = () => 5000
    let accepted = 0
    for (; !importer.isFull(); accepted++) {
      importer.accept(service(`s${accepted}`, instance('n1', `s${accepted}`)), 100, () => {})
      await world.run(world.now + 1)
    }
    assert.deepEqual([cluster.inFlight, events], [IN_FLIGHT_MAX, []])
    assert.ok(accepted <= IN_FLIGHT_MAX + QUEUED_MAX, `${accepted} accepted`)
    await settle()
    assert.deepEqual([events, importer.isFull(), imports().length], [['drained'], false, accepted])
  })
})

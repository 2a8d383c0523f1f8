/** Generating tokens and establishing peerings, through client agents. */

import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { ApiError, connect, type Peering } from '../../../src/api/index.ts'
import { run } from '../../../src/cli/canned.suite.ts'
import type { Host } from '../../../src/host/host.ts'
import { NO_PEERING, type PeeringToken } from '../../../src/model/peering/peering.ts'
import { decodePeeringToken, encodePeeringToken } from '../../../src/wire/json/peering-token.ts'
import { aService } from '../../support/cluster.ts'
import { freePorts } from '../../support/process.ts'
import { MANAGEMENT } from '../../support/secured.ts'
import { startSniRelay } from '../../support/sni-relay.ts'
import { clusters, type Node, until } from './clusters.ts'

const USED = /^a new peering token must be generated: invalid peering establishment secret$/
/** An address for documentation. The dialer's host connects to the loopback address in its place. */
const IPV6 = '2001:db8::5'

const THROUGH_GATEWAYS = JSON.stringify({ Kind: 'mesh', Peering: { PeerThroughMeshGateways: true } })

const changed = (token: string, fields: Partial<PeeringToken>) =>
  encodePeeringToken({ ...decodePeeringToken(token), ...fields })

async function assertRefused(request: Promise<unknown>, status: number, message: RegExp): Promise<void> {
  const error = await request.then(
    () => assert.fail(`accepted, instead of ${message}`),
    (reason: unknown) => reason,
  )
  assert.ok(error instanceof ApiError, String(error))
  assert.match(error.body.replace(/^(rpc error making call: )+/, ''), message)
  assert.equal(error.status, status, error.body)
}

suite('establishing a peering', () => {
  const all = clusters()
  /** Client agents. */
  let east: Node
  let west: Node
  let eastServer: Node
  let westServer: Node
  let beforeIpv6Dial: (() => Promise<unknown>) | undefined
  before(async () => {
    const wrapHost = (host: Host): Host => ({
      ...host,
      async dial(to, timeoutMs) {
        if (to.host !== IPV6) return host.dial(to, timeoutMs)
        await beforeIpv6Dial?.()
        return host.dial({ ...to, host: '127.0.0.1' }, timeoutMs)
      },
    })
    const [acceptor, dialer] = await Promise.all([
      all.start('east', { config: { locality: { region: 'eu', zone: 'a' } } }),
      all.start('west', { wrapHost }),
    ])
    ;[eastServer, westServer] = [acceptor.leader, dialer.leader]
    ;[east, west] = await Promise.all([acceptor.add(false), dialer.add(false)])
  })
  after(() => all.stop())

  const generate = (PeerName: string) => east.consul.peering.generateToken({ PeerName })
  const establish = (PeerName: string, PeeringToken: string) =>
    west.consul.peering.establish({ PeerName, PeeringToken })
  const cli = ({ agent }: Node, line: string) =>
    run(line.split(' '), { env: { CONSUL_HTTP_ADDR: agent.http, CONSUL_HTTP_TOKEN: MANAGEMENT } })
  const untilState = ({ consul }: Node, name: string, state: string | undefined) =>
    until(`${name} is ${state}`, async () => (await consul.peering.get(name))?.State === state)
  /** What establishing stores. The stream changes the indexes and the status. */
  const stored = async (): Promise<Partial<Peering>[]> =>
    (await west.consul.peering.list()).map(
      ({ ID, Name, Meta, PeerID, PeerCAPems, PeerServerName, PeerServerAddresses }) => ({
        ID,
        Name,
        Meta,
        PeerID,
        PeerCAPems,
        PeerServerName,
        PeerServerAddresses,
      }),
    )

  test('the commands peer two clusters, and list the exports', async () => {
    const { out, err } = await cli(east, 'peering generate-token -name=west -meta=team=a')
    assert.equal(err, '')
    const pending = await east.consul.peering.get('west')
    assert.deepEqual([pending?.State, pending?.Meta], ['PENDING', { team: 'a' }])
    assert.equal((await cli(west, `peering establish -name=east -meta=b=c -peering-token=${out}`)).code, 0)
    await untilState(west, 'east', 'ACTIVE')
    const { PeerID, PeerServerAddresses, Meta, Remote } = (await west.consul.peering.get('east'))!
    assert.deepEqual(
      [PeerID, PeerServerAddresses, Meta],
      [pending?.ID, [`127.0.0.1:${eastServer.ports.grpcTls}`], { b: 'c' }],
    )
    assert.deepEqual(Remote, { Partition: '', Datacenter: 'east', Locality: { Region: 'eu', Zone: 'a' } })

    assert.equal((await cli(east, 'services exported-services')).out, 'No exported services found\n')
    await east.consul.catalog.register({ Node: 'n', Address: '10.0.0.1', Service: aService({ Service: 'db' }) })
    await cli(east, 'services export -name=* -consumer-peers=west')
    await cli(east, 'services export -name=web -consumer-peers=west,north')
    const table = 'Service  Consumer Peers\ndb       west\nweb      north, west\n'
    assert.equal((await cli(east, 'services exported-services')).out, table)
    const { value } = await east.consul.peering.exportedServices({ filter: 'north in Consumers.Peers' })
    assert.deepEqual(value, [{ Service: 'web', Consumers: { Peers: ['north', 'west'] } }])
    await until(
      'the peer has them',
      async () => (await cli(east, 'peering exported-services -name=west')).out === 'db\nweb\n',
    )
    await until('the peer lists its import', async () =>
      /^Service +Source Peer\ndb +east\n/.test((await cli(west, 'services imported-services')).out),
    )
  })

  test('reads of the catalog and of checks with ?peer return no local data', async () => {
    const read = async (path: string) => {
      const response = await fetch(`${west.agent.http}/v1/${path}`, { headers: { 'X-Consul-Token': MANAGEMENT } })
      return `${response.status} ${await response.text()}`
    }
    const nodeName = 'local-only'
    await until('the instance', async () => /"PeerName": ?"east"/.test(await read('catalog/service/db?peer=east')))
    const [Service, Check] = [aService({ Service: 'own' }), { Name: 'c', ServiceID: 'own' }]
    await west.consul.catalog.register({
      Node: nodeName,
      Address: '10.0.0.2',
      Service: { ...Service, ID: 'own' },
      Check,
    })
    const nodePaths = ['catalog/node', 'catalog/node-services', 'health/node'].map((path) => `${path}/${nodeName}`)
    for (const path of [
      'catalog/nodes',
      'catalog/service/own',
      'health/checks/own',
      'health/state/any',
      ...nodePaths,
    ]) {
      assert.ok((await read(path)).includes(nodeName), path)
      assert.match(await read(`${path}?peer=north`), /^200 (null|\[\]|\{\s*"Node": ?null)/, path)
    }
    assert.match(await read('catalog/services?peer=east'), /^500 .*not supported/)
  })

  test("the web UI's list has the services that are exported to one peer", async () => {
    const listed = async (query: string) => {
      const url = `${east.agent.http}/v1/internal/ui/exported-services${query}`
      const rows = await (await fetch(url, { headers: { 'X-Consul-Token': MANAGEMENT } })).json()
      return (rows as { Name: string; Datacenter: string }[]).map(({ Name, Datacenter }) => `${Name} ${Datacenter}`)
    }
    assert.deepEqual([await listed('?peer=west'), await listed('?peer=north')], [['db east', 'web east'], []])
  })

  test('a new service under the wildcard ends a blocking query of the exports', { timeout: 60_000 }, async () => {
    const first = await east.consul.peering.exportedServices()
    // The peer's trust bundle, which may still be on its way, ends the query too.
    const next = (async () => {
      let result = first
      while (result.value.length === first.value.length) {
        result = await east.consul.peering.exportedServices({ index: result.meta.index })
      }
      return result
    })()
    await east.consul.catalog.register({ Node: 'n', Address: '10.0.0.1', Service: aService({ Service: 'api' }) })
    assert.deepEqual((await next).value[0], { Service: 'api', Consumers: { Peers: ['west'] } })
  })

  test('a refused token neither leaves a peering nor changes a working one', async () => {
    const used = await generate('used')
    await establish('used', used)
    const replaced = await generate('replaced')
    const valid = await generate('replaced')
    const own = await west.consul.peering.generateToken({ PeerName: 'accepted' })
    const before = await stored()
    const cases: [token: string, status: number, message: RegExp][] = [
      [used, 403, USED],
      [replaced, 403, USED],
      [own, 500, /^cannot create a peering within the same cluster/],
      ['not base64!', 500, /^failed to decode token: illegal base64 data at input byte 3$/],
      [btoa('{"CA": 1}'), 500, /^failed to decode token: json: cannot unmarshal number/],
      [btoa('null'), 500, /^peering token server addresses value is empty$/],
      [valid.slice(0, 400), 500, /^failed to decode token/],
      [changed(valid, { CA: ['junk'] }), 500, /^peering token invalid CA/],
      [changed(valid, { CA: null }), 500, /^peering token CA value is empty$/],
      [changed(valid, { ServerName: '' }), 500, /^peering token server name value is empty$/],
      [changed(valid, { PeerID: '' }), 500, /^peering token peer ID value is empty$/],
      [
        changed(valid, { ServerAddresses: ['127.0.0.1:0'] }),
        500,
        /^127.0.0.1:0 is not a valid peering server address$/,
      ],
    ]
    for (const name of ['east', 'new']) {
      for (const [token, status, message] of cases) await assertRefused(establish(name, token), status, message)
    }
    await assertRefused(establish('accepted', valid), 500, /existing peering expecting to be dialed$/)
    await assertRefused(establish('New', valid), 500, /^New is not a valid peer name/)
    const anonymous = connect({ address: west.agent.http }).peering
    await assertRefused(anonymous.establish({ PeerName: 'new', PeeringToken: valid }), 403, /peering:write/)
    const closed = `127.0.0.1:${(await freePorts()).grpcTls}`
    await Promise.all([
      assertRefused(establish('east', changed(valid, { CA: decodePeeringToken(own).CA })), 503, /unknown authority/),
      assertRefused(establish('new', changed(valid, { ServerAddresses: [closed] })), 503, /connection refused$/),
    ])
    assert.deepEqual(await stored(), before)
    await untilState(west, 'east', 'ACTIVE')
    // None of the failures has used the token up, and an address that is down is skipped.
    const ServerAddresses = [closed, ...decodePeeringToken(valid).ServerAddresses!]
    await establish('new', changed(valid, { ServerAddresses }))
    const secrets = [used, replaced, valid].map((token) => decodePeeringToken(token).EstablishmentSecret)
    for (const { log } of [east, west, eastServer, westServer]) {
      assert.ok(!log.some((line) => [...secrets, valid].some((secret) => line.includes(secret))))
    }
  })

  test('a refused request for a token keeps the previous token', async () => {
    const token = await generate('kept')
    const { peering } = east.consul
    await assertRefused(
      peering.generateToken({ PeerName: 'kept', ServerExternalAddresses: ['lb'] }),
      500,
      /^lb is not a valid/,
    )
    await assertRefused(peering.generateToken({ PeerName: 'kept', Meta: { 'consul-x': '' } }), 500, /^meta tags failed/)
    await east.consul.config.set(THROUGH_GATEWAYS)
    await assertRefused(generate('kept'), 500, /no mesh gateway instances are registered$/)
    await east.consul.config.delete('mesh', 'mesh')
    await establish('kept', token)
    await assertRefused(west.consul.peering.generateToken({ PeerName: 'kept' }), 500, /already an established peering$/)
  })

  test('a new token establishes a running peering again, under the same IDs', async () => {
    const before = (await west.consul.peering.get('east'))!
    await establish('east', await generate('west'))
    await untilState(west, 'east', 'ACTIVE')
    const { ID, PeerID } = (await west.consul.peering.get('east'))!
    assert.deepEqual([ID, PeerID], [before.ID, before.PeerID])
  })

  test('a name can be used again at once after either side has deleted the peering', async () => {
    for (const [deleting, other] of [
      [west, east],
      [east, west],
    ] as const) {
      await establish('again', await generate('again'))
      await untilState(west, 'again', 'ACTIVE')
      await untilState(east, 'again', 'ACTIVE')
      await deleting.consul.peering.delete('again')
      await untilState(other, 'again', 'TERMINATED')
    }
    await establish('again', await generate('again'))
    await untilState(west, 'again', 'ACTIVE')
    await east.agent.call('Peering.Delete', { Name: 'again', Token: MANAGEMENT })
    assert.ok(await generate('again'))
  })

  test('IPv6 addresses are written with brackets, and accepted without', async () => {
    const bare = `${IPV6}:${eastServer.ports.grpcTls}`
    const bracketed = `[${IPV6}]:${eastServer.ports.grpcTls}`
    const token = await east.consul.peering.generateToken({ PeerName: 'six', ServerExternalAddresses: [bare] })
    assert.deepEqual(decodePeeringToken(token).ManualServerAddresses, [bracketed])
    await establish('six', changed(token, { ManualServerAddresses: [bare], ServerAddresses: null }))
    await untilState(west, 'six', 'ACTIVE')
  })

  test('no peering is stored for a token that loses its policy while the peer is contacted', async (t) => {
    const { AccessorID, SecretID } = await west.consul.acl.tokens.create({ Policies: [{ Name: 'global-management' }] })
    const ServerAddresses = [`[${IPV6}]:${eastServer.ports.grpcTls}`]
    const PeeringToken = changed(await generate('revoked'), { ServerAddresses })
    beforeIpv6Dial = () => {
      beforeIpv6Dial = undefined
      return west.consul.acl.tokens.update(AccessorID, { Policies: [] })
    }
    t.after(() => east.consul.peering.delete('revoked'))
    const { peering } = connect({ address: west.agent.http, token: SecretID })
    await assertRefused(peering.establish({ PeerName: 'revoked', PeeringToken }), 403, /'peering:write'/)
    assert.equal(await west.consul.peering.get('revoked'), null)
  })

  test("the internal PeeringWrite stores a peering under an ID of the server's choice", async () => {
    const Peering = { ...NO_PEERING, ID: 'ignored', Name: 'written', Meta: { a: 'b' } }
    await east.agent.call('Peering.Write', { Peering, SecretsRequest: null, Token: MANAGEMENT })
    const { ID, State, Meta } = (await east.consul.peering.get('written'))!
    assert.deepEqual([ID.length, State, Meta], [36, 'PENDING', { a: 'b' }])
  })

  test('through mesh gateways, the peering is stored for their route, and removed if the token is refused', async () => {
    for (const { Name } of await west.consul.peering.list()) await west.consul.peering.delete(Name)
    await until('no peering is left', async () => (await stored()).length === 0)
    // Like a gateway, the relay routes the server names of the stored peerings.
    const routes = () => westServer.agent.peek('Peering.List', { Token: MANAGEMENT })?.Peerings ?? []
    const relay = await startSniRelay((name) =>
      routes().some(({ PeerServerName }) => PeerServerName === name) ? eastServer.ports.grpcTls : undefined,
    )
    try {
      const Service = aService({ Service: 'gateway', Kind: 'mesh-gateway', Port: relay.port })
      await west.consul.catalog.register({ Node: 'gateway', Address: '127.0.0.1', Service })
      await west.consul.config.set(THROUGH_GATEWAYS)
      const unreachable = { ManualServerAddresses: [`127.0.0.1:${(await freePorts()).grpcTls}`] }
      const replaced = changed(await generate('routed'), unreachable)
      const valid = changed(await generate('routed'), unreachable)
      await assertRefused(establish('east', replaced), 403, USED)
      assert.deepEqual(await stored(), [])
      await establish('east', valid)
      await untilState(west, 'east', 'ACTIVE')

      const before = await stored()
      await assertRefused(establish('east', valid), 403, USED)
      // Another cluster's name needs another route. The acceptor has no certificate for it.
      const elsewhere = changed(valid, { ServerName: 'server.north.peering.consul' })
      const start = performance.now()
      await assertRefused(establish('east', elsewhere), 503, /^failed to exchange peering secret/)
      assert.ok(performance.now() - start >= 10_000, 'a gateway has 10 s to get its route')
      assert.ok(relay.seen.includes('server.north.peering.consul h2'))
      assert.deepEqual(await stored(), before)
      await untilState(west, 'east', 'ACTIVE')
    } finally {
      await relay.stop()
    }
  })

  test('the commands show since when and why a peering fails', async () => {
    await eastServer.agent.stop()
    const failure = /FAILING\nFailingSince: \d{4}-\S+Z\nLastError: +.*connection refused/
    await until('read shows it', async () => failure.test((await cli(west, 'peering read -name=east')).out))
    assert.match((await cli(west, 'peering list')).out, /\neast +FAILING .* \d{4}-\S+Z +\S/)
  })
})

suite('settings that prevent peering', () => {
  const all = clusters()
  after(() => all.stop())

  test('a token that names an address where nothing listens comes with a warning', async () => {
    const { leader } = await all.start('loopback', { config: { advertise_addr_wan: '192.0.2.1' } })
    const env = { CONSUL_HTTP_ADDR: leader.agent.http, CONSUL_HTTP_TOKEN: MANAGEMENT }
    await until('the WAN address is registered', async () => {
      return (await leader.consul.catalog.nodes()).value[0]?.TaggedAddresses?.wan === '192.0.2.1'
    })
    const { code, out, err } = await run(['peering', 'generate-token', '-name=a'], { env })
    assert.deepEqual([code, decodePeeringToken(out).ServerAddresses], [0, [`192.0.2.1:${leader.ports.grpcTls}`]])
    assert.match(
      err,
      /^Warning: the peering token names 192.0.2.1:\d+, but .* listens only on 127.0.0.1: set addresses.grpc_tls/,
    )
    const manual = await run(['peering', 'generate-token', '-name=a', '-server-external-addresses=127.0.0.1:1'], {
      env,
    })
    assert.equal(manual.err, '')
  })

  test('with peering disabled, none can be created', async () => {
    const { peering } = (await all.start('disabled', { config: { peering: { enabled: false } } })).leader.consul
    await assertRefused(peering.generateToken({ PeerName: 'a' }), 500, /^peering must be enabled/)
    await assertRefused(peering.establish({ PeerName: 'a', PeeringToken: 'x' }), 500, /^peering must be enabled/)
    assert.deepEqual(await peering.list(), [])
  })
})

/**
 * Every way to read imported services, with TLS and default deny, at the importing server and through its client
 * agents. The same tests run with Consul on either side, which confirms their expectations.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import type { CheckServiceNode } from '../../../src/api/endpoints/health.ts'
import { connect } from '../../../src/api/index.ts'
import { queryDns } from '../../support/dns-client.ts'
import { type PeerCluster, type PeerKind, peeringLab } from '../../support/peering.ts'
import { MANAGEMENT, PATIENT_GOSSIP, type SecuredAgent } from '../../support/secured.ts'

const RULES = {
  mesh: 'service "other" { policy = "write" }',
  reader: 'service_prefix "" { policy = "read" }\nnode_prefix "" { policy = "read" }',
  named: 'service "web" { policy = "read" }\nnode_prefix "web" { policy = "read" }',
}
const WORKERS = {
  proconsul: { read_workers: { min: 1, max: 1 } },
  telemetry: { prometheus_retention_time: '10m', disable_hostname: true },
}
const WEB = '/v1/health/service/web?peer=east'

const idsOf = (instances: CheckServiceNode[] | null) => (instances ?? []).map(({ Service }) => Service.ID).sort()

export function importTests(exporter: PeerKind, importer: PeerKind, clients: PeerKind[]): void {
  const lab = peeringLab()
  const hasWorkers = [importer, ...clients].every((kind) => kind === 'ours')
  const tokens = { mesh: '', reader: '', named: '' }
  let east: PeerCluster
  let west: PeerCluster
  let agents: SecuredAgent[]
  after(() => lab.stop())

  const register = (Node: string, Address: string, Service: object) =>
    east.must('PUT', '/v1/catalog/register', { Node, Address, Service })

  before(async () => {
    ;[east, west] = await Promise.all([
      lab.cluster('east', { servers: [exporter], settings: PATIENT_GOSSIP }),
      lab.cluster('west', {
        servers: [importer],
        clients,
        settings: { ...PATIENT_GOSSIP, ...(hasWorkers && WORKERS) },
      }),
    ])
    agents = [...west.servers, ...west.clients]
    for (const name of ['mesh', 'reader', 'named'] as const) {
      await west.must('PUT', '/v1/acl/policy', { Name: name, Rules: RULES[name] })
      tokens[name] = (
        await west.must<{ SecretID: string }>('PUT', '/v1/acl/token', { Policies: [{ Name: name }] })
      ).SecretID
    }
    // DNS has no token of its own. This one has no rule for the name "web".
    await everywhere('the default token is set', (agent) =>
      agent.must('PUT', '/v1/agent/token/default', { Token: tokens.mesh }).then(() => true),
    )
    await west.register('web', 'web-local', 'passing', { Address: '10.2.0.1' })
    for (const n of [1, 2]) await setStatus(n, 'passing')
    await east.register('private', 'private-1')
    await register('proxy', '10.1.0.8', {
      Kind: 'connect-proxy',
      Service: 'web-sidecar-proxy',
      Port: 21000,
      Proxy: { DestinationServiceName: 'web' },
    })
    await register('gateway', '10.1.0.9', { Kind: 'mesh-gateway', Service: 'gateway', Port: 8443 })
    await east.export(west, ['web'])
    await lab.peer(east, west)
    await everywhere('web and its sidecar are imported', async (agent) => {
      const sidecars = await agent.must<unknown[]>('GET', '/v1/health/connect/web?peer=east')
      const instances = await agent.must<CheckServiceNode[]>('GET', WEB)
      return sidecars.length === 1 && instances.filter(({ Checks }) => Checks.length === 1).length === 2
    })
    if (!hasWorkers) return
    await lab.until('a read worker serves', async () => {
      const { body } = await west.servers[0]!.request('GET', '/v1/agent/metrics?format=prometheus')
      return /^consul_workers_serving 1$/m.test(body)
    })
  })

  function setStatus(n: number, status: string): Promise<void> {
    return east.register('web', `web-${n}`, status, { Address: `10.1.0.${n}`, Tags: [`v${n}`] })
  }

  async function everywhere(what: string, condition: (agent: SecuredAgent) => Promise<boolean>): Promise<void> {
    for (const agent of agents) await lab.until(`${what} at ${agent.name}`, () => condition(agent))
  }

  async function addresses(agent: SecuredAgent, name: string): Promise<string[]> {
    const { answers = [] } = await queryDns(agent.ports.dns, name)
    return answers.flatMap((record) => (record.type === 'A' ? [record.data] : [])).sort()
  }

  /** Repeats a blocking query until its result has these instances. It fails if the query is not woken. */
  async function blockUntil(agent: SecuredAgent, path: string, ids: string[]): Promise<() => Promise<void>> {
    const read = async (index: string) => {
      const { status, body, headers } = await agent.request(
        'GET',
        `${path}&index=${index}&wait=10m`,
        undefined,
        tokens.mesh,
      )
      assert.equal(status, 200, body)
      return { found: idsOf(JSON.parse(body)), index: String(headers['x-consul-index']) }
    }
    const first = await read('0')
    const done = (async () => {
      for (let last = first; String(last.found) !== String(ids);) last = await read(last.index)
    })()
    done.catch(() => {})
    return () => done
  }

  test('health lists the imports apart from local services, with filters', async () => {
    for (const agent of agents) {
      const found = async (path: string) => idsOf(await agent.must('GET', path))
      const [first] = await agent.must<CheckServiceNode[]>('GET', `${WEB}&tag=v1`)
      const { Node, Service, Checks } = first!
      assert.deepEqual(
        [Node.PeerName, Service.PeerName, Node.Datacenter, Service.ID],
        ['east', 'east', 'east', 'web-1'],
      )
      assert.deepEqual(
        Checks.map(({ CheckID, Status }) => [CheckID, Status]),
        [['web-1:overall-check', 'passing']],
      )
      assert.deepEqual(await found(`${WEB}&filter=${encodeURIComponent('Service.Address == "10.1.0.2"')}`), ['web-2'])
      assert.deepEqual(await found('/v1/health/service/web'), ['web-local'])
      for (const name of ['private', 'gateway', 'consul'])
        assert.deepEqual(await found(`/v1/health/service/${name}?peer=east`), [])
      assert.deepEqual(await found('/v1/health/service/web?peer=none'), [])
    }
    const consul = connect({ address: `http://127.0.0.1:${west.front.ports.http}`, token: MANAGEMENT })
    assert.deepEqual(idsOf((await consul.health.service('web', { peer: 'east' })).value), ['web-1', 'web-2'])
  })

  test('a mesh service has a sidecar at the gateway, and a virtual IP', async () => {
    const { TrustDomain } = await east.must<{ TrustDomain: string }>('GET', '/v1/connect/ca/roots')
    const PeerMeta = {
      SNI: [`web.default.default.west.external.${TrustDomain}`],
      SpiffeID: [`spiffe://${TrustDomain}/ns/default/dc/east/svc/web`, `spiffe://${TrustDomain}/gateway/mesh/dc/east`],
      Protocol: 'tcp',
    }
    // With an index, client agents read from a stream.
    for (const [agent, query] of agents.flatMap((each) => ['', '&index=1'].map((rest) => [each, rest] as const))) {
      const [sidecar] = await agent.must<CheckServiceNode[]>(
        'GET',
        `/v1/health/connect/web?peer=east${query}`,
        undefined,
        tokens.mesh,
      )
      const { Node, Service } = sidecar!
      assert.deepEqual(
        [Node.Address, Service.Port, Service.Connect],
        ['10.1.0.9', 8443, { PeerMeta }],
        agent.name + query,
      )
      for (const name of ['web.virtual.east.consul', 'web.virtual.east.peer.consul']) {
        assert.deepEqual(await addresses(agent, name), [Service.TaggedAddresses?.['consul-virtual']?.Address])
      }
    }
  })

  test('reading them takes write on any service, or read on all services and nodes', async () => {
    for (const agent of agents) {
      for (const query of ['', '&stale', '&cached', '&index=1']) {
        const counts = [tokens.mesh, tokens.reader, tokens.named].map(
          async (token) => (await agent.must<unknown[]>('GET', WEB + query, undefined, token)).length,
        )
        assert.deepEqual(await Promise.all(counts), [2, 2, 0], agent.name + query)
      }
    }
  })

  test('DNS answers for services, tags and nodes', async () => {
    for (const agent of agents) {
      assert.deepEqual(await addresses(agent, 'web.service.east.peer.consul'), ['10.1.0.1', '10.1.0.2'])
      assert.deepEqual(await addresses(agent, 'v2.web.service.east.peer.consul'), ['10.1.0.2'])
      assert.deepEqual(await addresses(agent, 'gateway.node.east.peer.consul'), ['10.1.0.9'])
      assert.deepEqual(await addresses(agent, 'private-1.node.east.peer.consul'), [])
      const { answers = [] } = await queryDns(agent.ports.dns, 'web-sidecar-proxy.service.east.peer.consul', 'SRV')
      const targets = answers.map((record) => record.type === 'SRV' && [record.data.target, record.data.port])
      assert.deepEqual(targets, [['gateway.node.east.peer.consul', 8443]])
    }
  })

  test("the web UI's endpoints list them", async () => {
    type Row = { Name?: string; Node?: string; PeerName?: string }
    for (const agent of agents) {
      const imported = async (path: string) =>
        (await agent.must<Row[]>('GET', `/v1/internal/ui/${path}`, undefined, tokens.reader))
          .flatMap(({ Name, Node, PeerName }) => (PeerName === 'east' ? [Name ?? Node] : []))
          .sort()
      assert.deepEqual(await imported('services'), ['web', 'web-sidecar-proxy'])
      assert.deepEqual(await imported('services?peer=east'), ['web', 'web-sidecar-proxy'])
      assert.deepEqual(await imported('nodes'), ['gateway', 'web-1', 'web-2'])
      assert.equal((await agent.must<Row>('GET', '/v1/internal/ui/node/web-1?peer=east')).PeerName, 'east')
    }
  })

  test('a prepared query fails over to the peer', async () => {
    const Service = { Service: 'web', Failover: { Targets: [{ Peer: 'none' }, { Peer: 'east' }] } }
    await west.must('POST', '/v1/query', { Name: 'any-web', Service })
    const execute = async (agent: SecuredAgent) => {
      type Result = { Nodes: CheckServiceNode[]; PeerName: string; Failovers: number }
      const { Nodes, PeerName, Failovers } = await agent.must<Result>(
        'GET',
        '/v1/query/any-web/execute',
        undefined,
        tokens.reader,
      )
      return [idsOf(Nodes), PeerName, Failovers]
    }
    assert.deepEqual(await execute(west.front), [['web-local'], '', 0])
    await west.register('web', 'web-local', 'critical')
    for (const agent of agents) assert.deepEqual(await execute(agent), [['web-1', 'web-2'], 'east', 2])
    await everywhere(
      'DNS fails over',
      async (agent) => String(await addresses(agent, 'any-web.query.consul')) === '10.1.0.1,10.1.0.2',
    )
  })

  test('a health change wakes blocking queries, and reaches cached reads, stale reads and DNS', async () => {
    const passing = `${WEB}&passing`
    const paths = [passing, `${passing}&cached`, `${passing}&stale`]
    // Repeated stale reads make a client agent open a view.
    for (const agent of agents) for (let i = 0; i < 20; i++) await agent.must('GET', paths[2]!)
    const waiting = await Promise.all(
      agents.flatMap((agent) => paths.map((path) => blockUntil(agent, path, ['web-1']))),
    )
    await setStatus(2, 'critical')
    await Promise.all(waiting.map((done) => done()))
    await everywhere('every read shows the change', async (agent) => {
      const reads = await Promise.all(paths.map(async (path) => String(idsOf(await agent.must('GET', path)))))
      return (
        reads.every((ids) => ids === 'web-1') &&
        String(await addresses(agent, 'web.service.east.peer.consul')) === '10.1.0.1'
      )
    })
    await setStatus(2, 'passing')
    await lab.untilImported(west, east, 'web', ['web-1', 'web-2'])
  })

  test('an instance in maintenance leaves DNS', async () => {
    const server = east.servers[0]!
    await server.must('PUT', '/v1/agent/service/register', { Name: 'web', ID: 'web-3', Address: '10.1.0.3', Port: 80 })
    const hasIt = async (agent: SecuredAgent) =>
      (await addresses(agent, 'web.service.east.peer.consul')).includes('10.1.0.3')
    await everywhere('the instance is in DNS', hasIt)
    await server.must('PUT', '/v1/agent/service/maintenance/web-3?enable=true')
    await everywhere('the instance has left DNS', async (agent) => !(await hasIt(agent)))
    const instances = await west.must<CheckServiceNode[]>('GET', WEB)
    assert.equal(instances.find(({ Service }) => Service.ID === 'web-3')?.Checks[0]?.Status, 'critical')
  })

  test('a withdrawn service disappears with its sidecar, nodes and virtual IP, and the wildcard brings it back', async () => {
    const paths = [WEB, '/v1/health/connect/web?peer=east']
    const waiting = await Promise.all(agents.flatMap((agent) => paths.map((path) => blockUntil(agent, path, []))))
    await east.export(west, ['absent'])
    await Promise.all(waiting.map((done) => done()))
    await everywhere('nothing is left', async (agent) => {
      const names = ['web.virtual.east.consul', 'gateway.node.east.peer.consul', 'web-1.node.east.peer.consul']
      return (await Promise.all(names.map((name) => addresses(agent, name)))).flat().length === 0
    })
    await east.export(west, ['*'])
    await lab.untilImported(west, east, 'private', ['private-1'])
    await everywhere(
      'the virtual IP is back',
      async (agent) => (await addresses(agent, 'web.virtual.east.consul')).length === 1,
    )
  })

  test('deleting the peering wakes blocking queries with an empty result', async () => {
    const waiting = await Promise.all(
      agents.map((agent) => blockUntil(agent, '/v1/health/service/private?peer=east', [])),
    )
    await west.must('DELETE', '/v1/peering/east')
    await Promise.all(waiting.map((done) => done()))
    await lab.until('the peering is gone', async () => (await west.peering(east)) === undefined)
  })
}

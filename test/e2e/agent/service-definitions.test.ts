/**
 * Named ports, sidecars' ports, localities, the cache limit and certificate telemetry, on a durable server and a client
 * agent with TLS and default deny. The tests run in order, and later ones restart the agents.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import type { Agent } from '../../../src/index.ts'
import type { CheckServiceNode } from '../../../src/model/catalog/health-methods.ts'
import type { NodeService, ServiceNode } from '../../../src/model/catalog/service.ts'
import type { CertificateReport } from '../../../src/model/cluster/certificates.ts'
import { makeTestCa, serverNames, writeAll } from '../../support/certificates.ts'
import { startAgent } from '../../support/checked-agent.ts'
import { queryDns } from '../../support/dns-client.ts'
import { freePorts, httpRequest, type Ports } from '../../support/process.ts'
import { MANAGEMENT, PATIENT_GOSSIP } from '../../support/secured.ts'
import { makeUntil } from '../../support/until.ts'

const PORTS = [
  { Name: 'http', Port: 8080, Default: true },
  { Name: 'GRPC', Port: 9090, Default: false },
]
const SERVICE_FILE = `service {
  name = "api"
  address = "10.1.0.1"
  tags = ["v1"]
  ports = [{ name = "http", port = 8080, default = true }, { name = "GRPC", port = 9090 }]
  locality { region = "own" }
}`

suite('service definitions through a client agent', { timeout: 300_000 }, () => {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-definitions-'))
  const file = join(folder, 'client.hcl')
  const until = makeUntil(150_000)
  let pems: Record<'ca' | 'cert' | 'key', string>
  let ports: Record<'server' | 'client', Ports>
  let server: Agent
  let client: Agent

  function start(name: 'server' | 'client', more: Record<string, unknown>, args: string[] = []): Promise<Agent> {
    const { http, dns, server: rpc, serfLan } = ports[name]
    const tokens = {
      agent: MANAGEMENT,
      default: MANAGEMENT,
      ...(name === 'server' && { initial_management: MANAGEMENT }),
    }
    const files = { ca_file: pems.ca, cert_file: pems.cert, key_file: pems.key }
    const config = {
      node_name: name,
      bind_addr: '127.0.0.1',
      data_dir: join(folder, name),
      ports: { http, dns, server: rpc, serf_lan: serfLan, serf_wan: -1 },
      acl: { enabled: true, default_policy: 'deny', tokens },
      tls: { internal_rpc: { ...files, verify_incoming: true, verify_outgoing: true } },
      performance: { rpc_hold_timeout: '60s' },
      ...PATIENT_GOSSIP,
      ...more,
    }
    return startAgent({ config, args })
  }
  async function startServer(): Promise<void> {
    server = await start('server', { server: true, bootstrap: true })
    await server.ready
  }
  async function startClient(zone: string): Promise<void> {
    const settings = { start_join: [`127.0.0.1:${ports.server.serfLan}`], locality: { region: 'east', zone } }
    client = await start('client', settings, [`-config-file=${file}`])
    await client.ready
  }

  before(async () => {
    const ca = await makeTestCa()
    const { cert, key } = await ca.issue({ ...serverNames(), untilDays: 20 })
    pems = writeAll(folder, { ca: ca.cert, cert, key })
    ports = { server: await freePorts(), client: await freePorts() }
    writeFileSync(file, SERVICE_FILE)
    await startServer()
    await startClient('a')
  })
  after(async () => {
    await client?.stop()
    await server?.stop()
    rmSync(folder, { recursive: true, force: true })
  })

  const request = (method: string, path: string, body?: unknown, token = MANAGEMENT) =>
    httpRequest(ports.client.http, method, `/v1/${path}`, JSON.stringify(body), { 'X-Consul-Token': token })
  async function must<T>(method: string, path: string, body?: unknown): Promise<T> {
    const response = await request(method, path, body)
    assert.equal(response.status, 200, `${path}: ${response.body}`)
    return JSON.parse(response.body || 'null')
  }
  const instances = (name: string, query = '') => must<CheckServiceNode[]>('GET', `health/service/${name}?${query}`)
  const synced = (name: string) => until(`${name} is in the catalog`, async () => (await instances(name)).length > 0)
  const portsOf = ({ Port, Ports }: NodeService) => [Port, Ports]

  /** The sorted ports of SRV records, or addresses. */
  async function dig(name: string, type: 'SRV' | 'A' = 'SRV'): Promise<unknown[]> {
    const { answers = [] } = await queryDns(ports.client.dns, `${name}.consul`, type)
    return answers.map((record) => (record.type === 'SRV' ? record.data.port : 'data' in record && record.data)).sort()
  }
  const resolves = (name: string, wanted: unknown[], type?: 'SRV' | 'A') =>
    until(`${name} resolves to ${wanted}`, async () => isDeepStrictEqual(await dig(name, type), wanted))

  test('every read has the ports of a configured service, and its default port in Port', async () => {
    await synced('api')
    const filter = (text: string) => `filter=${encodeURIComponent(text)}`
    const services = [
      await must<NodeService>('GET', 'agent/service/api'),
      (await must<{ api: NodeService }>('GET', `agent/services?${filter('Ports.Name == http')}`)).api,
      (await must<{ Service: NodeService }>('GET', 'agent/health/service/id/api')).Service,
      (await must<{ Services: { api: NodeService } }>('GET', 'catalog/node/client')).Services.api,
      (await must<{ Services: NodeService[] }>('GET', 'catalog/node-services/client')).Services[0]!,
    ]
    for (const query of ['', 'cached', 'index=1', 'stale', filter('Service.Ports.Port == 9090')]) {
      services.push((await instances('api', query))[0]!.Service)
    }
    for (const service of services) assert.deepEqual(portsOf(service), [8080, PORTS])
    assert.equal((await request('GET', 'health/service/api?index=1')).headers['x-consul-query-backend'], 'streaming')
    assert.deepEqual(await instances('api', filter('Service.Ports.Name == admin')), [])
    const [row] = await must<ServiceNode[]>('GET', `catalog/service/api?${filter('ServicePorts.Name == GRPC')}`)
    assert.deepEqual([row!.ServicePort, row!.ServicePorts], [8080, PORTS])
    assert.deepEqual(services[0]!.TaggedAddresses?.lan_ipv4, { Address: '10.1.0.1', Port: 8080 })
  })

  test('DNS answers with the named port, from the instances that have it', async () => {
    const register = (Node: string, Address: string, Service: object) =>
      must('PUT', 'catalog/register', { Node, Address, Service: { Service: 'api', ...Service } })
    await register('plain', '10.2.0.1', { Port: 7070, Tags: ['old.port'] })
    await register('other', '10.3.0.1', {})
    const Service = { ID: 'api', Service: 'api', Ports: [{ Name: 'grpc', Port: 9191, Default: true }] }
    const { Results } = await must<{ Results: { Service: NodeService }[] }>('PUT', 'txn', [
      { Service: { Verb: 'set', Node: 'other', Service } },
    ])
    assert.deepEqual(portsOf(Results[0]!.Service), [9191, Service.Ports])
    await must('POST', 'query', { Name: 'q', Service: { Service: 'api' } })

    for (const name of ['api.service', 'q.query']) await resolves(name, [7070, 8080, 9191])
    const forms = ['api.service.grpc.port', 'api.service.grpc.port.dc1.dc', '_api._tcp.service.Grpc.port']
    for (const name of [...forms, 'grpc.port.api.service', 'q.query.grpc.port']) await resolves(name, [9090, 9191])
    await resolves('v1.api.service.grpc.port', [9090])
    await resolves('api.service.http.port', ['10.1.0.1'], 'A')
    await resolves('old.port.api.service', [7070])
    const { flags = 0 } = await queryDns(ports.client.dns, 'api.service.none.port.consul', 'SRV')
    assert.equal(flags & 0xf, 3, 'NXDOMAIN')
  })

  test('a change of a named port wakes streams and hash queries', async () => {
    const Ports = [PORTS[0], { ...PORTS[1], Port: 9091 }]
    await must('PUT', 'agent/service/register', { Name: 'db', Ports: PORTS })
    await synced('db')
    const { ContentHash } = await must<{ ContentHash: string }>('GET', 'agent/service/db')
    const index = (await request('GET', 'health/service/db')).headers['x-consul-index']
    const woken = [
      must<NodeService>('GET', `agent/service/db?hash=${ContentHash}`),
      instances('db', `index=${index}`).then((found) => found[0]!.Service),
    ]
    await must('PUT', 'agent/service/register', { Name: 'db', Ports })
    for (const service of await Promise.all(woken)) assert.deepEqual(portsOf(service), [8080, Ports])
  })

  test('a sidecar forwards to the default port, avoids the named ones, and inherits the locality', async () => {
    const Ports = [...PORTS, { Name: 'first-sidecar-port', Port: 21000 }]
    await must('PUT', 'agent/service/register', { Name: 'taken', Ports })
    const Locality = { Region: 'west', Zone: 'z' }
    await must('PUT', 'agent/service/register', {
      Name: 'web',
      Ports: PORTS,
      Locality,
      Connect: { SidecarService: {} },
    })
    await synced('web-sidecar-proxy')
    const { Service: sidecar } = (await instances('web-sidecar-proxy'))[0]!
    assert.deepEqual([...portsOf(sidecar), sidecar.Proxy.LocalServicePort], [21001, undefined, 8080])
    assert.deepEqual(sidecar.Locality, Locality)
    await must('PUT', 'agent/service/deregister/web')
  })

  test('invalid ports are refused by the agent, in a sidecar and in a file', async () => {
    const Ports = [{ Name: 'a', Port: 1 }]
    for (const body of [{ Ports }, { Port: 1, Connect: { SidecarService: { Ports } } }]) {
      const { status, body: text } = await request('PUT', 'agent/service/register', { Name: 'bad', ...body })
      assert.equal(status, 400)
      assert.match(text, /one of the Ports must be marked as Default/)
    }
    writeFileSync(file, 'service { name = "bad" port = 2 ports { name = "a" port = 1 default = true } }')
    await assert.rejects(client.reload(), /service "bad".*Port 2 differs from the default port 1/s)
    writeFileSync(file, SERVICE_FILE)
  })

  test("the report has the CA's, the agent's and a service's certificate, and needs agent:read", async () => {
    await until('the CA signs', async () => (await request('GET', 'agent/connect/ca/leaf/db')).status === 200)
    const { certificates, thresholds } = await must<CertificateReport>('GET', 'agent/metrics/certificates')
    assert.deepEqual(
      certificates.map(({ id, type, severity, path }) => [id, type, severity, path]),
      [
        ['ca-root-primary', 'ca', 'INFO', undefined],
        ['ca-signing-active', 'ca', 'INFO', undefined],
        ['agent-tls', 'agent', 'WARNING', pems.cert],
        ['db', 'leaf', 'CRITICAL', undefined],
      ],
    )
    assert.deepEqual(thresholds, { critical_days: 7, warning_days: 30 })
    assert.equal((await request('GET', 'agent/metrics/certificates', undefined, 'anonymous')).status, 403)
  })

  test('the cache limit holds back a refresh until a reload lifts it', async () => {
    const cached = async () => Object.keys(await must<object>('GET', 'catalog/services?cached'))
    writeFileSync(file, `${SERVICE_FILE}\ncache { entry_fetch_rate = 0.0001 entry_fetch_max_burst = 1 }`)
    await client.reload()
    await cached()
    await must('PUT', 'catalog/register', { Node: 'late', Address: '10.4.0.1', Service: { Service: 'late' } })
    await must('GET', 'catalog/services?cached&index=999999&wait=200ms')
    assert.equal((await cached()).includes('late'), false)
    writeFileSync(file, SERVICE_FILE)
    await client.reload()
    await until('the entry is refreshed', async () => (await cached()).includes('late'))
  })

  /** The ports of the sidecars whose IDs have this prefix, in the order of their IDs. */
  async function sidecarPorts(prefix: string): Promise<number[]> {
    const services = await must<Record<string, NodeService>>('GET', 'agent/services')
    const ids = Object.keys(services).filter((id) => id.startsWith(prefix) && id.endsWith('-sidecar-proxy'))
    return ids.sort().map((id) => services[id]!.Port)
  }
  const registerInMesh = (Name: string) =>
    must('PUT', 'agent/service/register', { Name, Port: 80, Connect: { SidecarService: {} } })
  const inMesh = (name: string, sidecar = '') =>
    `services { name = "${name}" port = 80 connect { sidecar_service { ${sidecar} } } }\n`

  test('concurrent registrations get different sidecar ports', async () => {
    await Promise.all(['mesh-a', 'mesh-b', 'mesh-c', 'mesh-d'].map(registerInMesh))
    assert.deepEqual((await sidecarPorts('mesh-')).sort(), [21001, 21002, 21003, 21004])
  })

  test('a configured sidecar avoids the ports of later definitions and of registrations, and keeps its own', async () => {
    writeFileSync(file, `${SERVICE_FILE}\n${inMesh('file-a')}${inMesh('file-b', 'port = 21005')}`)
    await client.reload()
    assert.deepEqual(await sidecarPorts('file-'), [21006, 21005])
    await client.stop()
    writeFileSync(file, `${inMesh('file-c')}${readFileSync(file, 'utf8')}`)
    await startClient('a')
    assert.deepEqual(await sidecarPorts('file-'), [21006, 21005, 21007])
    writeFileSync(file, `${readFileSync(file, 'utf8')}${inMesh('file-d', 'port = 21007')}`)
    await client.reload()
    assert.deepEqual(await sidecarPorts('file-'), [21006, 21005, 21008, 21007])
  })

  test('a service with a sidecar registers again while the server is down, and keeps its defaults', async () => {
    await must('PUT', 'config', { Kind: 'service-defaults', Name: 'again', Protocol: 'http' })
    await registerInMesh('again')
    await server.stop()
    await registerInMesh('again').finally(startServer)
    assert.deepEqual((await must<NodeService>('GET', 'agent/service/again-sidecar-proxy')).Proxy.Config, {
      protocol: 'http',
    })
  })

  test('ports survive a restart, and a new zone reaches the node and the services that inherit it', async () => {
    const localities = async () => {
      const [db] = await instances('db')
      const api = (await instances('api')).find(({ Node }) => Node.Node === 'client')
      return [db?.Node.Locality, db?.Service.Locality, api?.Service.Locality]
    }
    const inZone = (Zone: string) => [{ Region: 'east', Zone }, { Region: 'east', Zone }, { Region: 'own' }]
    await until('the zone is set', async () => isDeepStrictEqual(await localities(), inZone('a')))
    await client.stop()
    await server.stop()
    await startServer()
    await startClient('b')
    await until('the zone has changed', async () => isDeepStrictEqual(await localities(), inZone('b')))
    await resolves('db.service.grpc.port', [9091])
    await resolves('api.service.grpc.port', [9090, 9191])
  })
})

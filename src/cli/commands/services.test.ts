/** `consul services`: registration from flags and files. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { cannedAgent, run } from '../canned.suite.ts'

const folder = mkdtempSync(join(tmpdir(), 'proconsul-services-'))
after(() => rmSync(folder, { recursive: true }))
const agent = await cannedAgent({
  'PUT /v1/agent/service/register': { body: '' },
  'PUT /v1/agent/service/deregister/web-1': { body: '' },
  'PUT /v1/agent/service/deregister/db': { body: '' },
  'PUT /v1/agent/service/deregister/none': { status: 404, body: 'Unknown service "none"' },
})
const services = (argv: string[]) => run(['services', ...argv], { env: agent.env })
const file = (name: string, content: unknown) => {
  const path = join(folder, name)
  writeFileSync(path, typeof content === 'string' ? content : JSON.stringify(content))
  return path
}
const both = () =>
  file('both.json', {
    service: { name: 'web', id: 'web-1', port: 80, enable_tag_override: true, check: { ttl: '10s' } },
    services: [{ Name: 'db' }],
  })

test('registers from flags', async () => {
  const argv = ['-name=web', '-id=web-1', '-port=80', '-address=10.0.0.1', '-tag=a', '-tag', 'b', '-meta=k=v', '-kind=']
  const { code, out, err } = await services([
    'register',
    ...argv,
    '-tagged-address=lan=10.0.0.1:80',
    '-tagged-address=wan=[::1]:81',
  ])
  assert.deepEqual([code, out, err], [0, 'Registered service: web\n', ''])
  assert.deepEqual(JSON.parse(agent.requests.at(-1)!.body), {
    Name: 'web',
    ID: 'web-1',
    Kind: '',
    Address: '10.0.0.1',
    Port: 80,
    Tags: ['a', 'b'],
    Meta: { k: 'v' },
    TaggedAddresses: { lan: { Address: '10.0.0.1', Port: 80 }, wan: { Address: '::1', Port: 81 } },
  })
})

test('warns of an address that is neither an IP address nor a host name', async () => {
  const addresses = ['-address=192.168..1', '-tagged-address=wan=10.0.0.256:80', '-tagged-address=lan=db.test:80']
  const { code, err } = await services(['register', '-name=web', ...addresses])
  assert.deepEqual([code, err.match(/(?<=address ")[^"]+/g)], [0, ['192.168..1', '10.0.0.256']])
})

test('registers all services and fields of a JSON file', async () => {
  const { code, out } = await services(['register', both()])
  assert.deepEqual([code, out], [0, 'Registered service: db\nRegistered service: web\n'])
  assert.deepEqual(
    agent.requests.slice(-2).map(({ body }) => JSON.parse(body)),
    [
      { Name: 'db', Weights: { Passing: 1, Warning: 1 } },
      {
        Name: 'web',
        ID: 'web-1',
        Port: 80,
        Weights: { Passing: 1, Warning: 1 },
        EnableTagOverride: true,
        Checks: [{ TTL: '10s', OutputMaxSize: 4096 }],
      },
    ],
  )
})

test('registers conditional tags, and sends an empty list of them', async () => {
  const register = (tags: string, more = '') =>
    services(['register', file('db.hcl', `service {\n name = "db"\n ${more}\n conditional_tags = [${tags}]\n}`)])
  const sent = () => JSON.parse(agent.requests.at(-1)!.body).ConditionalTags
  const primary = '{ tag = "primary", args = ["is-primary"], interval = "1s" }'
  await register(primary)
  assert.deepEqual(sent(), [{ Tag: 'primary', Args: ['is-primary'], Interval: '1s' }])
  await register('')
  assert.deepEqual(sent(), [])
  assert.match((await register(primary, 'tags = ["Primary"]')).err, /in both tags and conditional_tags/)
  assert.match((await register(primary, 'enable_tag_override = true')).err, /cannot be combined/)
  const onNode = await services([
    'register',
    '-node=n',
    file('node.hcl', `service { name = "db", conditional_tags = [${primary}] }`),
  ])
  assert.match(onNode.err, /conditional tags need an agent/)
})

test('registers from an HCL file, with a sidecar', async () => {
  const text =
    'service { name = "api" tags = ["a"] connect { sidecar_service { port = 9 } } check { tcp = "x:1" interval = "5s" } }'
  const { code, out } = await services(['register', file('api.hcl', text)])
  assert.deepEqual([code, out], [0, 'Registered service: api\n'])
  const weights = { Weights: { Passing: 1, Warning: 1 } }
  assert.deepEqual(JSON.parse(agent.requests.at(-1)!.body), {
    Name: 'api',
    Tags: ['a'],
    ...weights,
    Connect: { SidecarService: { Port: 9, ...weights } },
    Checks: [{ TCP: 'x:1', Interval: '5s', OutputMaxSize: 4096 }],
  })
})

test('registers the socket path of a service and the upstreams of its sidecar', async () => {
  const proxy = { upstreams: [{ destination_name: 'db', local_bind_port: 9191 }] }
  const service = { name: 'api', socket_path: '/run/api.sock', connect: { sidecar_service: { proxy } } }
  assert.equal((await services(['register', file('socket.json', { service })])).code, 0)
  const { SocketPath, Connect } = JSON.parse(agent.requests.at(-1)!.body)
  assert.equal(SocketPath, '/run/api.sock')
  assert.deepEqual(Connect.SidecarService.Proxy.Upstreams, [
    { DestinationType: 'service', DestinationName: 'db', LocalBindPort: 9191, MeshGateway: {} },
  ])
})

test('deregisters by file and by ID', async () => {
  assert.equal((await services(['deregister', both()])).out, 'Deregistered service: db\nDeregistered service: web-1\n')
  assert.equal((await services(['deregister', '-id=db'])).out, 'Deregistered service: db\n')
})

test('warns about an ID that the agent does not have', async () => {
  const { env } = await cannedAgent({
    'GET /v1/agent/services': { body: JSON.stringify({ 'web-1': { ID: 'web-1', Service: 'web' } }) },
    'PUT /v1/agent/service/deregister/web-1': { body: '' },
    'PUT /v1/agent/service/deregister/db': { body: '' },
  })
  const { code, err } = await run(['services', 'deregister', both()], { env })
  assert.equal(code, 0)
  assert.match(err, /^Warning: this agent had no service with the ID "db"\. [^\n]+\n$/)
})

const REFUSED: [string[], RegExp][] = [
  [['register'], /^Service registration requires at least one argument or flags\.\n$/],
  [['register', '-name=x', 'y.json'], /^Service registration requires arguments or -id, not both\.\n$/],
  [['register', '-name=x', '-tagged-address=lan=1:2:3'], /^Invalid Tagged Address: /],
  [
    ['register', '/none/such'],
    /^Error: config: Open failed on \/none\/such\. open \/none\/such: no such file or directory\n$/,
  ],
  [['register', file('bad.json', '{')], /^Error: failed to parse .*bad\.json: At 1:2: unexpected end of JSON input\n$/],
  [['register', file('bad.hcl', 'service {')], /^Error: failed to parse .*bad\.hcl: At 1:10: object expected closing/],
  [['register', file('list.json', [])], /^Error: failed to parse .*list\.json: json: cannot unmarshal array/],
  [['register', file('unknown.json', { service: { nam: 'x' } })], /invalid config key service\.nam/],
  [['deregister', file('nameless.json', { service: { port: 1 } })], /neither an id nor a name\n$/],
  [['deregister'], /^Service deregistration requires at least one argument or -id\.\n$/],
  [['deregister', '-id=x', 'y.json'], /^Service deregistration requires arguments or -id, not both\.\n$/],
  [
    ['deregister', '-id=none'],
    /^Error deregistering service "none": Unexpected response code: 404 \(Unknown service "none"\)\n$/,
  ],
]
for (const [argv, message] of REFUSED) {
  test(`services ${argv.join(' ').replace(folder, '')}`, async () => {
    const { code, out, err } = await services(argv)
    assert.deepEqual([code, out], [1, ''])
    assert.match(err, message)
  })
}

test("reports the agent's error for a service without a name", async () => {
  const refusal = { status: 400, body: 'Missing service name' }
  const { env } = await cannedAgent({ 'PUT /v1/agent/service/register': refusal })
  const { code, err } = await run(['services', 'register', file('no-name.json', { service: { port: 1 } })], { env })
  assert.equal(code, 1)
  assert.match(err, /^Error registering service "": .*Missing service name/)
})

test('registers a service on a Unix socket', async () => {
  const { code } = await services(['register', '-name=web', '-socket=/run/web.sock'])
  assert.equal(code, 0)
  assert.deepEqual(JSON.parse(agent.requests.at(-1)!.body), { Name: 'web', SocketPath: '/run/web.sock' })
})

test('export adds to the existing consumers', async () => {
  const entry = {
    Kind: 'exported-services',
    Name: 'default',
    ModifyIndex: 12,
    Services: [{ Name: 'db', Consumers: [{ Peer: 'east' }] }, { Name: 'web' }],
  }
  const responses = {
    'GET /v1/config/exported-services/default': { body: entry },
    'PUT /v1/config?cas=12': { body: 'true' },
  }
  const { env, requests } = await cannedAgent(responses)
  const result = await run(['services', 'export', '-name=db', '-consumer-peers=west,east'], { env })
  assert.deepEqual(result, { code: 0, out: 'Exported service "db" to cluster peers "west,east"\n', err: '' })
  assert.deepEqual(JSON.parse(requests.at(-1)!.body).Services, [
    { Name: 'db', Consumers: [{ Peer: 'east' }, { Peer: 'west' }] },
    { Name: 'web' },
  ])
})

test('the first export creates the entry, and reports a concurrent write', async () => {
  const { env, requests } = await cannedAgent({ 'PUT /v1/config?cas=0': { body: 'false' } })
  const { code, err } = await run(['services', 'export', '-name=db', '-consumer-peers=west'], { env })
  assert.equal(code, 1)
  assert.match(err, /was modified concurrently/)
  assert.deepEqual(JSON.parse(requests.at(-1)!.body), {
    Kind: 'exported-services',
    Name: 'default',
    Services: [{ Name: 'db', Consumers: [{ Peer: 'west' }] }],
  })
  assert.equal((await run(['services', 'export', '-consumer-peers=west'], { env })).err, '-name is required\n')
})

test('sends an H2PING check without TLS as such, although the agent defaults to TLS', async () => {
  const check = { h2ping: '127.0.0.1:1', h2ping_use_tls: false, interval: '1s' }
  await services(['register', file('h2ping.json', { service: { name: 'web', check } })])
  assert.equal(JSON.parse(agent.requests.at(-1)!.body).Checks[0].H2PingUseTLS, false)
})

test('files without a service are reported, and fail with -node', async () => {
  const empty = file('empty.hcl', '')
  for (const verb of ['register', 'deregister']) {
    assert.deepEqual(await services([verb, empty]), {
      code: 0,
      out: '',
      err: `Warning: no service is defined in ${empty}\n`,
    })
    const { code, err } = await services([verb, '-node=n', empty])
    assert.deepEqual([code, err], [1, `Error: no service is defined in ${empty}\n`])
  }
})

test('with -node, a service without a name is reported before any is registered', async () => {
  const path = file('nameless.json', { services: [{ name: 'web' }, { port: 80 }] })
  const err = `Error: service 2 of ${path} has no name\n`
  assert.deepEqual(await services(['register', '-node=n', path]), { code: 1, out: '', err })
})

test('a named file may have its extension in capitals, and a JSON file keeps its nested lists', async () => {
  assert.equal((await services(['register', file('web.HCL', 'service { name = "web" }')])).code, 0)
  const config = { m: { x: [{ y: 1 }], z: ['a'] } }
  const proxy = { destination_service_name: 'web', config }
  const { code, err } = await services([
    'register',
    file('proxy.JSON', { service: { name: 'p', kind: 'connect-proxy', port: 1, proxy } }),
  ])
  assert.deepEqual([code, err], [0, ''])
  assert.deepEqual(JSON.parse(agent.requests.at(-1)!.body).Proxy.Config, config)
})

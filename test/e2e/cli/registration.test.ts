/** What `services register`, `services heartbeat` and `acl token update` do to what exists already, with ACLs. */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { after, before, test } from 'node:test'
import { type Consul, connect } from '../../../src/api/index.ts'
import { run } from '../../../src/cli/canned.suite.ts'
import { type AgentProcess, freePorts, startAgentProcess } from '../../support/process.ts'
import { makeUntil } from '../../support/until.ts'

const ROOT: string = randomUUID()
let agent: AgentProcess
let consul: Consul
let alive: string
let dead: string
/** It has only service:write. */
let narrow: string

const until = makeUntil(60_000, () => agent.output())
const cli = (line: string, token = ROOT) =>
  run(line.split(' '), { env: { CONSUL_HTTP_ADDR: alive, CONSUL_HTTP_TOKEN: token } })

async function register(flags: string): Promise<string> {
  const { code, err } = await cli(`services register ${flags}`, flags.includes('-node') ? ROOT : narrow)
  assert.equal(code, 0, err)
  return err
}

const statusesOf = (checks: { CheckID: string; Status: string }[]) =>
  Object.fromEntries(checks.map(({ CheckID, Status }) => [CheckID, Status]))
const local = async (id: string) =>
  statusesOf(Object.values(await consul.agent.checks()).filter(({ ServiceID }) => ServiceID === id))
const passes = (id: string) => until(`${id} to pass`, async () => (await local(id))[`service:${id}`] === 'passing')

before(async () => {
  const acl = `acl { enabled = true  default_policy = "deny"  tokens { initial_management = "${ROOT}"  agent = "${ROOT}" } }`
  agent = await startAgentProcess(['-dev', '-node=a', `-hcl=${acl}`], { wait: false })
  await agent.printed(/Synced node info/)
  alive = `127.0.0.1:${agent.ports.http}`
  dead = `127.0.0.1:${(await freePorts()).http}`
  consul = connect({ address: `http://${alive}`, token: ROOT })
  assert.equal((await cli('wait -service=consul')).code, 0)
  await consul.acl.policies.create({ Name: 'services', Rules: 'service_prefix "" { policy = "write" }' })
  narrow = (await consul.acl.tokens.create({ Policies: [{ Name: 'services' }] })).SecretID
})
after(() => agent.kill())

test('other flags replace the checks, and maintenance stays', async () => {
  await register(`-name=moved -check-tcp=${dead} -check-ttl=1h`)
  await consul.agent.maintain({ enable: true, service: 'moved' })
  const err = await register(`-name=moved -check-tcp=${alive} -check-interval=1s -check-timeout=3s`)
  assert.match(err, /^Removed the earlier check service:moved:1\.\nRemoved the earlier check service:moved:2\.\n$/)
  await passes('moved')
  assert.deepEqual(await local('moved'), { 'service:moved': 'passing', '_service_maintenance:moved': 'critical' })
  assert.partialDeepStrictEqual((await consul.agent.checks())['service:moved'], { Timeout: '3s' })
})

test("another party's check stays, and a status survives a change in the number of flags", async () => {
  await register(`-name=guarded -check-tcp=${alive} -check-interval=1s`)
  await consul.agent.registerCheck({ Name: 'gate', ServiceID: 'guarded', TTL: '1h' })
  await passes('guarded')
  await register(`-name=guarded -check-tcp=${alive} -check-interval=1000h -check-ttl=1h`)
  assert.deepEqual(await local('guarded'), {
    gate: 'critical',
    'service:guarded:1': 'passing',
    'service:guarded:2': 'critical',
  })
  await cli('services heartbeat -id=guarded', narrow)
  assert.partialDeepStrictEqual(await local('guarded'), { gate: 'critical', 'service:guarded:2': 'passing' })
})

for (const [kind, flagOf] of [
  ['tcp', (address: string) => `-check-tcp=${address}`],
  ['http', (address: string) => `-check-http=http://user:secret@${address}/v1/status/leader`],
] as const) {
  test(`a ${kind} check keeps its status only for the same target, and the catalog never shows more`, async () => {
    await register(`-name=${kind} -port=1 ${flagOf(alive)} -check-interval=1s`)
    await passes(kind)
    await register(`-name=${kind} -port=1 -tag=new ${flagOf(alive)} -check-interval=1000h`)
    assert.deepEqual(await local(kind), { [`service:${kind}`]: 'passing' })
    const watching = (async () => {
      for (let index = 0; ;) {
        const { value, meta } = await consul.health.service(kind, { index })
        if (value[0]?.Service.Port === 2) return value[0].Checks
        index = meta.index
      }
    })()
    await register(`-name=${kind} -port=2 ${flagOf(dead)} -check-interval=1000h`)
    assert.deepEqual(await local(kind), { [`service:${kind}`]: 'critical' })
    assert.ok((await watching).some(({ Status }) => Status === 'critical'))
  })
}

test('a heartbeat counts until the instance moves', async () => {
  await register('-name=job -port=1 -check-ttl=1h')
  assert.deepEqual(await cli('services heartbeat -id=job', narrow), {
    code: 0,
    out: 'Updated check: service:job\n',
    err: '',
  })
  await register('-name=job -port=1 -check-ttl=2h')
  assert.deepEqual(await local('job'), { 'service:job': 'passing' })
  await register('-name=job -port=2 -check-ttl=2h')
  assert.deepEqual(await local('job'), { 'service:job': 'critical' })
  await cli('services heartbeat -id=job -status=warning', narrow)
  assert.deepEqual(await local('job'), { 'service:job': 'warning' })
  const refused = await cli('services heartbeat -id=job', '')
  assert.deepEqual([refused.code, /lacks permission 'service:write' on "job"/.test(refused.err)], [1, true])
  assert.equal((await cli('services heartbeat -id=none', narrow)).code, 2)
})

test('on a node without an agent the same holds, and a check that nobody runs gets a warning', async () => {
  const onNode = (flags: string) => register(`-node=x -name=db -address=127.0.0.9 ${flags}`)
  const stored = async () => statusesOf((await consul.health.checks('db')).value)
  assert.match(await onNode(`-check-tcp=${alive} -check-ttl=1h`), /allowed_networks.*\n.*agentless\.leases/)
  await onNode(`-check-tcp=${alive}`)
  const [check] = (await consul.health.checks('db')).value
  await consul.catalog.register({ Node: 'x', SkipNodeUpdate: true, Checks: [{ ...check, Status: 'passing' }] })
  await onNode(`-check-tcp=${alive} -check-interval=5s`)
  assert.deepEqual(await stored(), { 'service:db': 'passing' })
  await onNode(`-check-tcp=${dead}`)
  assert.deepEqual(await stored(), { 'service:db': 'critical' })
})

test('an update keeps the identities of a token unless it says otherwise, and names what it removes', async () => {
  const { AccessorID } = await consul.acl.tokens.create({
    Policies: [{ Name: 'services' }],
    ServiceIdentities: [{ ServiceName: 'web' }],
    NodeIdentities: [{ NodeName: 'n', Datacenter: 'dc1' }],
  })
  const update = async (flags: string) => (await cli(`acl token update -accessor-id=${AccessorID} ${flags}`)).err
  assert.equal(await update('-description=x'), '')
  assert.equal(await update('-append-policy-name=global-management'), '')
  assert.equal(await update('-service-identity=web'), '')
  const token = await consul.acl.tokens.read(AccessorID)
  assert.deepEqual([token.Description, token.ServiceIdentities?.length, token.NodeIdentities?.length], ['x', 1, 1])
  assert.deepEqual((await update('-remove-identities -policy-name=global-management')).split('\n'), [
    'Removed from the token: policy services',
    'Removed from the token: service identity web',
    'Removed from the token: node identity n in dc1',
    '',
  ])
})

test('a repeated check flag adds a check for each target', async () => {
  await register(`-name=twice -check-tcp=${dead} -check-tcp=${alive}`)
  await until('the second to pass', async () => (await local('twice'))['service:twice:2'] === 'passing')
  assert.equal((await local('twice'))['service:twice:1'], 'critical')
})

test('deregistering by the name of a service that stays is an error', async () => {
  await register('-name=named -id=named-1')
  const { code, out, err } = await cli('services deregister -id=named')
  assert.deepEqual([code, out], [1, ''])
  assert.match(err, /takes the ID of an instance: "named-1"/)
})

test('exec fails if no node has run the command', async () => {
  const { code, err } = await cli('exec -wait=1ms -wait-repl=1ms true')
  assert.match(err, /^No node ran the command/)
  assert.equal(code, 2)
})

test('replacing an intention keeps its description', async () => {
  await consul.intention.upsert('a', 'b', { Action: 'allow', Description: 'why' })
  assert.equal((await cli('intention create -replace -deny a b')).code, 0)
  const stored = await consul.intention.getExact('a', 'b')
  assert.deepEqual([stored?.Action, stored?.Description], ['deny', 'why'])
})

test('a negative wait blocks like an absent one', async () => {
  await register('-name=watched -port=1')
  await until('the sync', async () => (await consul.health.service('watched')).value.length > 0)
  const get = (path: string) => agent.http('GET', path, undefined, { 'X-Consul-Token': ROOT })
  const paths = [
    '/v1/health/service/watched?',
    '/v1/health/service/watched?cached&',
    '/v1/catalog/service/watched?cached&',
  ]
  const { index } = (await consul.health.service('watched')).meta
  const blocked = paths.map((path) => get(`${path}index=${index}&wait=-1s`))
  await get(`${paths[0]!}index=${index}&wait=300ms`)
  await register('-name=watched -port=2')
  for (const [at, { body }] of (await Promise.all(blocked)).entries()) assert.match(body, /Port": ?2\b/, paths[at]!)
})

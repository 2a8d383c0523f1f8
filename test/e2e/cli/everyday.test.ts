/** `services list`, the check flags, `wait`, `session` and `connect ca roots`. filtered.test.ts runs them with ACLs. */
import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { after, before, test } from 'node:test'
import { type Consul, connect } from '../../../src/api/index.ts'
import { cannedAgent, run } from '../../../src/cli/canned.suite.ts'
import type { Io } from '../../../src/cli/command.ts'
import { main } from '../../../src/main/main.ts'
import { type AgentProcess, freePorts, startAgentProcess } from '../../support/process.ts'
import { makeUntil } from '../../support/until.ts'

let agent: AgentProcess
let consul: Consul
let address: string

const until = makeUntil(60_000, () => agent.output())
const argv = (line: string | string[]) => (typeof line === 'string' ? line.split(' ') : line)
const cli = (line: string | string[], isTerminal = false) =>
  run(argv(line), { env: { CONSUL_HTTP_ADDR: address }, isTerminal })

/** The rows below the header, with one space between their cells. */
async function rows(line: string | string[], isTerminal = false): Promise<string[]> {
  const { code, out, err } = await cli(line, isTerminal)
  assert.equal(code, 0, err)
  return out.replace(/ +/g, ' ').split('\n').slice(1, -1)
}

/** Starts a command that keeps running. Its reader goes away once `isLast` accepts a line. */
function start(line: string, at = address, isLast = (_line: string) => false) {
  const lines: string[] = []
  const io: Io = {
    out: (text) => lines.push(text),
    err: (text) => lines.push(text),
    outBytes: () => assert.fail(),
    isOutClosed: () => lines.some(isLast),
    stdin: () => assert.fail(),
    env: { CONSUL_HTTP_ADDR: at },
  }
  const shows = (pattern: RegExp) => until(`${line} to show ${pattern}`, async () => pattern.test(lines.join('\n')))
  return { lines, shows, code: main(argv(line), io) }
}

before(async () => {
  agent = await startAgentProcess(['-dev', '-node=a'])
  address = `127.0.0.1:${agent.ports.http}`
  consul = connect({ address: `http://${address}` })
  assert.equal((await cli('wait -service=consul')).code, 0)
  await consul.agent.registerService({ Name: 'web', Port: 80, Tags: ['V1'] })
  const Check = { Name: 'load', TTL: '1h' }
  await consul.agent.registerService({ Name: 'web', ID: 'web-2', Address: '::1', Port: 81, Tags: ['v2'], Check })
  await consul.agent.warnCheck('service:web-2', 'very\nslow')
  await consul.catalog.register({
    Node: 'b',
    Address: '127.0.0.2',
    Service: { Service: 'web', Port: 82, Tags: ['v1'] },
    Check: { Name: 'disk', Status: 'critical', Output: 'full' },
  })
})
after(() => agent.kill())

test('services list shows instances, and its counts agree with them under every selection', async () => {
  const [passing, warning, critical] = [
    'web a 127.0.0.1:80 V1 passing -',
    'web-2 a [::1]:81 v2 warning load: very slow',
    'web b 127.0.0.2:82 v1 critical disk: full',
  ]
  for (const [flags, instances, counts] of [
    [[], [passing, warning, critical], 'web 1/3 1 1 V1,v1,v2'],
    [['-tag=v1'], [passing, critical], 'web 1/2 0 1 V1,v1'],
    [['-tag=v1', '-tag=v2'], [], undefined],
    [['-passing'], [passing], 'web 1/1 0 0 V1'],
    [['-filter=Service.Port == 81 or Node.Node == b'], [warning, critical], 'web 0/2 1 1 v1,v2'],
    [['-peer=east'], [], undefined],
    [['-local'], [passing, warning], 'web 1/2 1 0 V1,v2'],
    [['-local', '-tag=v1', '-passing'], [passing], 'web 1/1 0 0 V1'],
    [['-local', '-filter=Port == 81'], [warning], 'web 0/1 1 0 v2'],
  ] as const) {
    assert.deepEqual(await rows(['services', 'list', ...flags, 'web']), instances, flags.join(' '))
    const services = await rows(['services', 'list', ...flags])
    assert.equal(
      services.find((row) => row.startsWith('web ')),
      counts,
    )
  }
  const [, { Failures }] = JSON.parse((await cli('services list -format=json web')).out)
  assert.equal(Failures[0].Output, 'very\nslow')
})

test('a drained instance is not healthy', async () => {
  await consul.agent.registerService({ Name: 'drained' })
  await consul.drains.start({ ServiceName: 'drained', Reason: 'bad disk', Force: true })
  assert.match((await rows('services list drained'))[0]!, / critical .*bad disk/)
  assert.ok((await rows('services list')).includes('drained 0/1 0 1 -'))
})

test('names and outputs cannot control a terminal', async () => {
  const text = 'x\u001b[2J\ny'
  const Check = { Name: text, Output: text, Status: 'critical' } as const
  await consul.catalog.register({ Node: 'c', Address: '127.0.0.3', Service: { Service: 'odd', Tags: [text] }, Check })
  const session = await consul.session.create({ Name: text })
  await consul.kv.put('odd/key', '', { acquire: session })
  for (const line of ['services list odd', 'session list -prefix=odd/']) {
    const [row, ...others] = await rows(line, true)
    assert.deepEqual(others, [])
    assert.ok(row!.includes('x\\u001b[2J\\ny') && !row!.includes('\u001b'), line)
  }
})

test('-watch prints each change, of instances, counts and local state', async () => {
  const watches = ['-watch late', '-watch -format=json -tag=late', '-watch -local late'].map((flags) =>
    start(`services list ${flags}`, address, (line) => line.includes('late')),
  )
  for (const { shows } of watches) await shows(/Nothing matches|^\[\]/)
  await consul.agent.registerService({ Name: 'late', Tags: ['late'] })
  assert.deepEqual(await Promise.all(watches.map(({ code }) => code)), [0, 0, 0])
  assert.equal(JSON.parse(watches[1]!.lines.at(-1)!)[0].Passing, 1)
})

test('the check flags attach checks, and wait blocks until enough instances pass', async () => {
  const waiting = start('wait -service=api -count=2')
  await waiting.shows(/^Waiting for 2 healthy instances of "api": no instance found/)
  const probes = `-check-http=http://${address}/v1/status/leader -check-tcp=${address} -check-interval=1s`
  assert.equal((await cli(`services register -name=api ${probes}`)).code, 0)
  assert.equal((await cli('services register -name=api -id=api-2 -check-ttl=1h')).code, 0)
  await waiting.shows(/2 registered, 1 healthy/)
  await consul.agent.passCheck('service:api-2')
  assert.equal(await waiting.code, 0)
  assert.equal(waiting.lines.at(-1), 'Ready: 2 healthy instances of "api"')
  await cli(`services register -node=d -name=rpc -address=127.0.0.4 -check-grpc=${address}/rpc`)
  const [check] = (await consul.health.checks('rpc')).value
  assert.partialDeepStrictEqual(check?.Definition, { GRPC: `${address}/rpc`, Interval: '10s' })
})

test('wait outlasts a missing agent and a missing leader, and ends at its timeout', async () => {
  const { http } = await freePorts()
  const absent = await cli(`wait -http-addr=127.0.0.1:${http} -timeout=300ms -format=json`)
  assert.deepEqual([absent.code, JSON.parse(absent.out).Ready], [1, false])
  assert.match(absent.err, /^Timed out after 300ms of waiting for a leader: /m)

  const leader = { status: 500, body: 'No known Consul servers' }
  const waiting = start('wait', (await cannedAgent({ 'GET /v1/status/leader': leader })).address)
  await waiting.shows(/^Waiting for a leader: .*No known Consul servers/)
  Object.assign(leader, { status: 200, body: '""' })
  await waiting.shows(/none is elected/)
  leader.body = '"127.0.0.1:8300"'
  assert.equal(await waiting.code, 0)
})

test('wait -key blocks until the key exists', async () => {
  const waiting = start('wait -key=app/ready')
  await waiting.shows(/it does not exist/)
  await consul.kv.put('app/ready', '')
  assert.equal(await waiting.code, 0)
})

test('session shows the holder of a lock, and frees it', async () => {
  const id = await consul.session.create({ Name: 'nightly', LockDelay: '1ms' })
  await consul.kv.put('jobs/nightly', '', { acquire: id })
  assert.deepEqual(await rows('session list -prefix=jobs/'), [`${id} a nightly - jobs/nightly 1ms`])
  assert.deepEqual(await rows('session list -node=b'), [])
  assert.match((await cli(`session read ${id.slice(0, 8)}`)).out, /^Locks: +jobs\/nightly$/m)
  assert.equal((await cli(`session destroy ${id.slice(0, 8)}`)).code, 0)
  assert.ok(!(await consul.kv.get('jobs/nightly')).value!.Session)
  assert.match((await cli(`session destroy ${id}`)).err, /no session has the ID/)
})

test('a contender that waits for a semaphore is not shown as a holder', async () => {
  const held = await consul.semaphore('slots', 1)
  const waiting = consul.semaphore('slots', 1)
  await until('both contenders', async () => (await consul.kv.keys('slots/')).value.length === 3)
  assert.equal((await rows('session list -prefix=slots/')).length, 1)
  await held!.release()
  await (await waiting)!.release()
})

test('connect ca roots prints PEM', async () => {
  assert.ok(new X509Certificate((await cli('connect ca roots')).out).ca)
})

test('a mistake in the options is refused', async () => {
  for (const [line, message] of [
    ['services list web -passing', /Put the options before the arguments/],
    ['services list -tag=', /cannot be empty/],
    ['services list -local -datacenter=dc2', /Cannot combine/],
    ['services list -watch -filter=(', /boolean expression/],
    ['services register -name=x -check-http=/health', /takes a URL/],
    ['services register -name=x -check-tcp=5432', /takes host:port/],
    ['services register -name=x -check-ttl=0s', /must be positive/],
    ['services register -name=x -check-ttl=1m -check-interval=1s', /-check-interval requires/],
    ['services register -check-ttl=1m web.hcl', /require -name/],
    ['services register -name=x -check-ttl=1m -check-timeout=1s', /-check-timeout requires/],
    ['notify list -format=yaml', /Unknown format/],
    ['wait -service=', /need a value/],
    ['wait -count=2', /require -service/],
    ['wait -service=a -key=b', /Cannot combine/],
    ['session destroy', /Must specify the ID/],
    ['session list -format=yaml', /Unknown format/],
  ] as const) {
    const { code, out, err } = await cli(line)
    assert.deepEqual({ code, out }, { code: 1, out: '' }, line)
    assert.match(err, message)
  }
})

/**
 * `consul status` and `consul doctor` on a secured server and client agent. test/system/doctor has the whole table of
 * troubles, on machines of their own.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { randomBytes, randomUUID } from 'node:crypto'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { after, before, test } from 'node:test'
import { promisify } from 'node:util'
import type { Diagnostics } from '../../../src/api/index.ts'
import { run } from '../../../src/cli/canned.suite.ts'
import type { Report } from '../../../src/tools/doctor/report.ts'
import type { Status } from '../../../src/tools/doctor/status/status.ts'
import { CONSUL, freePorts } from '../../support/process.ts'
import { MANAGEMENT, PATIENT_GOSSIP, type SecuredAgent, secured } from '../../support/secured.ts'

const newKey = () => randomBytes(32).toString('base64')
const KEY = newKey()
const cluster = secured()
let server: SecuredAgent
let client: SecuredAgent

const envOf = (token = MANAGEMENT) => ({ CONSUL_HTTP_ADDR: `127.0.0.1:${client.ports.http}`, CONSUL_HTTP_TOKEN: token })

async function json<T>(command: string, args: string[], env: Record<string, string>) {
  const { code, out, err } = await run([command, '-format=json', ...args], { env })
  assert.notEqual(out, '', err)
  for (const secret of [MANAGEMENT, KEY]) assert.ok(!(out + err).includes(secret), out + err)
  return { code, ...(JSON.parse(out) as T) }
}

const doctor = (args: string[] = [], env: Record<string, string> = envOf()) => json<Report>('doctor', args, env)
const checksOf = ({ Findings }: Report) => Findings.map(({ Check }) => Check)

function runAsPrinted(commands: readonly string[] = []): Promise<unknown> {
  const env = { ...process.env, ...envOf(), PATH: `${dirname(CONSUL)}:${process.env.PATH}` }
  return promisify(execFile)('bash', ['-ec', commands.join('\n')], { env })
}

async function tokenWith(Rules: string): Promise<string> {
  const { ID } = await server.must<{ ID: string }>('PUT', '/v1/acl/policy', { Name: randomUUID(), Rules })
  return (await server.must<{ SecretID: string }>('PUT', '/v1/acl/token', { Policies: [{ ID }] })).SecretID
}

/** The directory of a client agent that is not running. */
async function configure(name: string, hcl: string): Promise<string> {
  const folder = join(cluster.folder, `${name}.d`)
  const { http, dns, serfLan } = await freePorts()
  mkdirSync(folder)
  const settings = `data_dir = "${folder}/data"\nbind_addr = "127.0.0.1"\nports { http = ${http}  dns = ${dns}  serf_lan = ${serfLan} }`
  writeFileSync(join(folder, 'consul.hcl'), `${hcl}\n${settings}\n`)
  return folder
}

before(async () => {
  const settings = { ...PATIENT_GOSSIP, encrypt: KEY }
  server = await cluster.start({ kind: 'ours', name: 's1', server: true, settings })
  client = await cluster.start({ kind: 'ours', name: 'c1', lan: [server], settings })
  await cluster.until('the client agent in the catalog', async () => {
    const checks = await client.must<unknown[]>('GET', '/v1/health/node/c1')
    return checks.length > 0
  })
})
after(() => cluster.stop())

test('a missing DNS token is found, and its remedy leaves no finding', async () => {
  const sick = await doctor()
  assert.deepEqual([sick.code, sick.Status, checksOf(sick)], [2, 'warning', ['dns-token']], JSON.stringify(sick))
  await runAsPrinted(sick.Findings[0]!.Commands)
  const cured = await doctor()
  assert.deepEqual([cured.code, cured.Status, cured.Findings, cured.Unchecked], [0, 'passing', [], []])
  // The setup's own requests fail until there is a leader.
  const advice = cured.Advice.map(({ Check }) => Check).filter((check) => check !== 'requests' && check !== 'unknown')
  assert.deepEqual(advice.sort(), ['backups', 'server-count'])
})

test('the agent and the server test their links to each other, and need agent:read for it', async () => {
  const { Agent, Servers } = await client.must<Diagnostics>('GET', '/v1/agent/diagnostics')
  const links = [Agent, Servers[0]!.Report!].flatMap(({ Links }) => Links)
  assert.deepEqual(
    links.map(({ Node, GossipTcp, GossipUdp, Rpc, RpcPort }) => [Node, RpcPort, GossipTcp + GossipUdp + Rpc]),
    [
      ['s1', server.ports.server, ''],
      ['c1', 0, ''],
    ],
  )
  assert.doesNotMatch(JSON.stringify([Agent, Servers]), new RegExp(MANAGEMENT))
  assert.equal((await client.request('GET', '/v1/agent/diagnostics', undefined, '')).status, 403)
  const ofClient = await tokenWith('agent "c1" { policy = "read" }')
  const [denied] = (await client.must<Diagnostics>('GET', '/v1/agent/diagnostics', undefined, ofClient)).Servers
  assert.equal(denied!.Report, undefined)
  assert.match(denied!.Error, /lacks permission 'agent:read' on "s1"/)
})

test('what a token may not check is listed with the permission', async () => {
  const { Unchecked } = await doctor([], envOf(await tokenWith('agent_prefix "" { policy = "read" }')))
  const permissions = new Set(Unchecked.map(({ Permission }) => Permission))
  for (const permission of ['operator:read', 'acl:read', 'keyring:read']) assert.ok(permissions.has(permission))
  assert.deepEqual(checksOf(await doctor([], envOf(''))), ['caller-token'])
  const unknown = randomUUID()
  const { code, out } = await run(['doctor'], { env: envOf(unknown) })
  assert.deepEqual([code, /token does not exist/.test(out), out.includes(unknown)], [2, true, false])
})

test('what ACLs hide is not taken for a difference', async () => {
  await client.must('PUT', '/v1/agent/service/register', { Name: 'web', Check: { TTL: '1h', Status: 'passing' } })
  for (const resource of ['node "c1"', 'node_prefix ""', 'service_prefix ""']) {
    const token = await tokenWith(`agent_prefix "" { policy = "read" }\n${resource} { policy = "read" }`)
    assert.deepEqual((await doctor([], envOf(token))).Findings, [])
  }
})

test("status shows a failing check's output as text, in colour only on a terminal", async () => {
  const Output = 'disk\u001b[2Jfull\nLeader       forged'
  await client.must('PUT', '/v1/agent/service/register', { Name: 'db', Check: { CheckID: 'db', TTL: '1h' } })
  await client.must('PUT', '/v1/agent/check/update/db', { Status: 'critical', Output })
  await cluster.until('the output in the catalog', async () => {
    const { FailingServices } = await json<Status>('status', [], envOf())
    return FailingServices?.[0]?.Checks[0]?.Output === Output
  })
  const piped = await run(['status'], { env: envOf() })
  assert.equal(piped.code, 2)
  assert.match(
    piped.out,
    /^Leader +s1\nServers +1 of 1 healthy.*\nServices +1 failing\n +db, 0 of 1 passing; on c1.*full Leader/,
  )
  assert.ok(!piped.out.includes('\u001b'))
  assert.match(piped.out, /^Versions +Proconsul [\d.]+ on 1 server and 1 client agent$/m)
  const { out } = await run(['status'], { env: envOf(), isTerminal: true })
  assert.deepEqual([out.includes('\u001b[31m1 failing'), out.includes('\u001b[2J')], [true, false])
  const plain = await run(['status'], { env: { ...envOf(), NO_COLOR: '1' }, isTerminal: true })
  assert.ok(!plain.out.includes('\u001b'))
})

test('status does not call a datacenter healthy that the token cannot see', async () => {
  const { code, Status, Versions } = await json<Status>('status', [], envOf(''))
  assert.deepEqual([code, Status, Versions], [1, 'unchecked', undefined])
  assert.match((await run(['status'], { env: envOf(randomUUID()) })).err, /ACL not found/)
})

test('a misspelled key is corrected by the printed command', async () => {
  const folder = await configure('typo', 'retry_jion = []')
  const { Findings } = await doctor([`-config-dir=${folder}`], { CONSUL_HTTP_ADDR: '127.0.0.1:1' })
  assert.match(Findings[0]!.Summary, /invalid config key retry_jion/)
  await runAsPrinted([Findings[0]!.Commands![0]!.replace(/^sudo /, '')])
  assert.match(readFileSync(join(folder, 'consul.hcl'), 'utf8'), /^retry_join = /)
})

test('a join is tried with the configuration, and adds no member', async () => {
  const joining = `retry_join = ["127.0.0.1:${server.ports.serfLan}"]`
  const cases = {
    'gossip-key': `node_name = "n"  encrypt = "${newKey()}"`,
    datacenter: `node_name = "n"  encrypt = "${KEY}"  datacenter = "east"`,
    'node-conflict': `node_name = "c1"  encrypt = "${KEY}"`,
    'agent-down': `node_name = "n"  encrypt = "${KEY}"`,
  }
  for (const [check, hcl] of Object.entries(cases))
    assert.deepEqual(checksOf(await doctor([`-config-dir=${await configure(check, `${joining}  ${hcl}`)}`], {})), [
      check,
    ])
  assert.equal((await server.must<unknown[]>('GET', '/v1/agent/members')).length, 2)
})

test('a stopped server is the one finding, also without a leader', async () => {
  await server.agent.kill('SIGKILL')
  const report = await doctor()
  assert.deepEqual([report.code, checksOf(report)], [2, ['server-down']])
  assert.match(report.Findings[0]!.Summary, /^s1 is not running/)
})

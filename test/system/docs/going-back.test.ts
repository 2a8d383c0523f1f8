/**
 * Follows the checklist "Going back" of docs/guides/migrate.md in a cluster that uses what Consul lacks, and checks with
 * Consul 1.16.4 what the page and `consul migrate check -back` say of it.
 */
import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { readPage, sectionOf } from '../../support/pages.ts'
import { type AgentProcess, CONSUL, freePorts, runCommand, startAgentProcess } from '../../support/process.ts'
import { NO_CONSUL_1_16 } from '../../support/real-consul.ts'
import { openShell } from '../../support/shell.ts'
import { makeUntil } from '../../support/until.ts'

const REAL = process.env.REAL_CONSUL_1_16 ?? ''
const WITH_CONSUL = { skip: NO_CONSUL_1_16, timeout: 400_000 }
const STEPS = sectionOf(readPage('docs/guides/migrate.md'), 'Going back')
  .split(/^\d\. /m)
  .slice(1)
  .map((step) => step.replaceAll(/^ {3}/gm, ''))
/** The commands in a row of the last step's table. */
const commandsOf = (method: string) => new RegExp(`^\\| ${method} .*`, 'm').exec(STEPS[4]!)![0].match(/consul [^`]+/g)!

const BASE = `server = true bind_addr = "127.0.0.1" retry_interval = "1s" ports { grpc_tls = -1 }
  performance { raft_multiplier = 2 } autopilot { server_stabilization_time = "1s" }`
const OWN_BLOCK = 'proconsul { history { enabled = true } }'
const redis = (more: string) => `service { name = "redis" tags = ["cache"] ${more} }`
const CONDITIONAL_TAGS = 'conditional_tags = [{ tag = "primary", tcp = "127.0.0.1:1", interval = "1m" }]'

const external = (more: object) => ({ Node: 'app-1', Address: '127.0.0.1', ...more })
const WRITES: [path: string, body: unknown][] = [
  ['kv/app/color', 'blue'],
  ['kv/app/worker?expire-after=1h', 'busy'],
  ['catalog/register', external({ Service: { Service: 'web', Port: 80 } })],
  ['catalog/register', external({ Service: { Service: 'api', Ports: [{ Name: 'http', Port: 81, Default: true }] } })],
  ['config', { Kind: 'file-system-certificate', Name: 'edge', Certificate: '/c', PrivateKey: '/k' }],
  ['config', { Kind: 'mesh', HTTP: { Incoming: { RequestNormalization: { MergeSlashes: true } } } }],
]

async function openCluster(t: TestContext, size: number) {
  const root = mkdtempSync(join(tmpdir(), 'proconsul-back-'))
  const started: AgentProcess[] = []
  const shell = openShell(['env', '-C', root, `PATH=${join(root, 'bin')}:${process.env.PATH}`])
  t.after(async () => {
    await Promise.all([shell.close(), ...started.map((agent) => agent.kill('SIGKILL'))])
    rmSync(root, { recursive: true, force: true })
  })
  for (const folder of ['bin', 'consul.d']) mkdirSync(join(root, folder))
  symlinkSync(CONSUL, join(root, 'bin/consul'))
  if (REAL !== '') symlinkSync(REAL, join(root, 'consul'))
  const configure = (block: string, tags: string) => {
    writeFileSync(join(root, 'consul.d/consul.hcl'), `${BASE} data_dir = "${root}/data" ${block}`)
    writeFileSync(join(root, 'consul.d/redis.hcl'), redis(tags))
  }
  const ports = await Promise.all(Array.from({ length: size }, freePorts))
  /** Each start has an empty data directory. */
  async function start(n: number, command: string): Promise<AgentProcess> {
    const args = [`-config-dir=${root}/consul.d`, `-node=s${n}`, `-data-dir=${mkdtempSync(join(root, 'data-'))}`]
    const joins = ports.map(({ serfLan }) => `-retry-join=127.0.0.1:${serfLan}`)
    const options = { ports: ports[n]!, command, wait: false, checked: false }
    const agent = await startAgentProcess([...args, ...joins, `-bootstrap-expect=${size}`], options)
    started.push(agent)
    return agent
  }
  const until = makeUntil(90_000, () => started.map((agent) => agent.output().slice(-3000)).join('\n\n'))
  const use = ({ ports }: AgentProcess) => shell.must(`export CONSUL_HTTP_ADDR=127.0.0.1:${ports.http}`)
  const follow = (step: number) => shell.follow(STEPS[step - 1]!.replaceAll('/etc/consul.d', `${root}/consul.d`))
  const hasVoters = async (agent: AgentProcess) =>
    (await agent.http('GET', '/v1/operator/raft/configuration')).body.match(/"Voter": ?true/g)?.length === size

  configure(OWN_BLOCK, CONDITIONAL_TAGS)
  const servers = await Promise.all(ports.map((_, n) => start(n, CONSUL)))
  const first = servers[0]!
  await until('all servers vote', () => hasVoters(first))
  for (const [path, body] of WRITES) {
    const { status, body: reason } = await first.http('PUT', `/v1/${path}`, JSON.stringify(body))
    assert.equal(status, 200, reason)
  }
  await use(first)
  await shell.must('consul drain start -service=web -node=app-1 -reason=disk -force; consul kv retention -age=30d app/')
  const check = () =>
    runCommand(['migrate', 'check', '-back', `-http-addr=127.0.0.1:${first.ports.http}`, `${root}/consul.d`])
  return { root, shell, servers, start, until, use, follow, hasVoters, check, removeSettings: () => configure('', '') }
}

async function assertConsulServes(agent: AgentProcess): Promise<void> {
  const read = async (path: string) => JSON.parse((await agent.http('GET', `/v1/${path}`)).body)
  assert.equal((await read('agent/self')).Stats.build.proconsul, undefined)
  assert.equal(await read('kv/app/color?raw'), 'blue')
  assert.equal((await read('health/service/web?passing')).length, 1)
  // What the check has named.
  assert.equal(await read('kv/app/worker?raw'), 'busy')
  assert.equal((await read('kv/app/worker'))[0].ExpiresAt, undefined)
  const [{ ServicePort, ServicePorts }] = await read('catalog/service/api')
  assert.deepEqual([ServicePort, ServicePorts], [81, undefined])
  assert.equal((await read('config/mesh/mesh')).HTTP.Incoming, undefined)
}

test('the check names what is in use, and the steps remove what would stop Consul', async (t) => {
  const { follow, check, removeSettings } = await openCluster(t, 1)
  assert.equal(STEPS.length, 5)
  await follow(1)
  const before = await check()
  assert.equal(before.code, 2)
  for (const line of [
    'conditional tags: primary of redis:',
    'named service ports: api on app-1:',
    'config entry settings of Consul 1.20: HTTP.Incoming of mesh:',
    'drains: web on app-1:',
    'expiring keys:',
    'KV versions: prefix "app/":',
  ])
    assert.ok(before.stdout.includes(`\n  ${line}`), `${line}\n${before.stdout}`)
  await follow(2)
  await follow(3)
  removeSettings()
  assert.doesNotMatch((await check()).stdout, /would crash|drains|not be checked/)
})

test('node by node', WITH_CONSUL, async (t) => {
  const { shell, servers, start, until, use, follow, hasVoters, removeSettings } = await openCluster(t, 3)
  for (const step of [1, 2, 3]) await follow(step)
  removeSettings()
  await follow(4)
  const [leave, listPeers] = commandsOf('node by node')
  for (const [n, server] of servers.entries()) {
    await use(server)
    await shell.must(leave!)
    await server.exited
    const consul = await start(n, REAL)
    servers[n] = consul
    await shell.shows(`${listPeers} | grep -cE '^s${n} .* true '`, '1')
    await until('all servers vote', () => hasVoters(consul))
  }
  await assertConsulServes(servers[0]!)
})

test('by a snapshot', WITH_CONSUL, async (t) => {
  const { shell, servers, start, until, follow, hasVoters, removeSettings } = await openCluster(t, 1)
  for (const step of [1, 2, 3]) await follow(step)
  removeSettings()
  await follow(4)
  await servers[0]!.kill('SIGKILL')
  const consul = await start(0, REAL)
  await until('Consul leads', () => hasVoters(consul))
  await shell.must(commandsOf('by a snapshot')[0]!)
  await assertConsulServes(consul)
})

test('without step 4 Consul does not start, and without step 3 it crashes', WITH_CONSUL, async (t) => {
  const { root, servers, follow, removeSettings } = await openCluster(t, 1)
  const ports = await freePorts()
  async function joinConsul(): Promise<string> {
    const args = [`-config-dir=${root}/consul.d`, '-node=new', `-retry-join=127.0.0.1:${servers[0]!.ports.serfLan}`]
    const consul = await startAgentProcess(args, { ports, command: REAL, wait: false })
    t.after(() => consul.kill('SIGKILL'))
    await consul.exited
    return consul.output()
  }
  await follow(2)
  assert.match(await joinConsul(), /invalid config key proconsul/)
  removeSettings()
  assert.match(await joinConsul(), /panic: .*invalid config entry kind: file-system-certificate/)
})

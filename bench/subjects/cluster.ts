/**
 * `npm run bench -- cluster`: compares three durable Consul servers with three Proconsul servers, alternately on one
 * machine. Measures writes at the leader, reads at a follower, write downtime after the leader is killed, a lagging
 * follower catching up, and optionally restart time and memory with a million keys.
 *
 *   npm run bench -- cluster [--pairs 1] [--seconds 4] [--kills 3] [--behind 100000] [--keys 0] [--only put,get,kill,lag,keys]
 *                         [--who consul,proconsul] [--command PATH] [--consul PATH]
 */
import { execFileSync, spawn } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { request } from 'node:http'
import { cpus } from 'node:os'
import { join, resolve } from 'node:path'
import { performance } from 'node:perf_hooks'
import { setTimeout as wait } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { type Launched, launchAgent } from '../../test/support/launch.ts'
import { pickPorts, portFlags } from '../../test/support/ports.ts'
import { figure } from '../figure.ts'
import { pipeline, put } from '../pipeline.ts'
import { cpuMs, findConsul, hasGrpcTls, residentMb, stagePackage, type TargetName } from '../targets.ts'

const CACHE = resolve(import.meta.dirname, '../../.cache')
const START_TIMEOUT_MS = 60_000
const SETTLE_MS = 1000
/** Number of connections and pipeline depth for filling the store. */
const LOADERS: [number, number] = [32, 4]
/** Timeout of a write before it is retried at another server. */
const ATTEMPT_MS = 250
/** Maximum duration of a load that runs until an event. */
const LOAD_SECONDS_MAX = 60
/** Polling interval for a follower's progress; long enough to add no noticeable load. */
const CATCH_UP_POLL_MS = 50

const { values: options } = parseArgs({
  options: {
    pairs: { type: 'string', default: '1' },
    seconds: { type: 'string', default: '4' },
    kills: { type: 'string', default: '3' },
    behind: { type: 'string', default: '100000' },
    keys: { type: 'string', default: '0' },
    only: { type: 'string', default: 'put,get,kill,lag,keys' },
    who: { type: 'string', default: 'consul,proconsul' },
    command: { type: 'string' },
    consul: { type: 'string' },
  },
})
const wanted = new Set(options.only.split(','))
const KEYS = Number(options.keys)

interface Metric {
  name: string
  unit: string
  less?: true
  goal?: number
}
const METRICS: Metric[] = [
  { name: 'KV put at the leader, 32 connections', unit: '/s' },
  { name: 'KV put at the leader, 128 connections', unit: '/s', goal: 1.5 },
  { name: 'default get at a follower, 32 connections', unit: '/s', goal: 1.5 },
  { name: 'stale get at a follower, 32 connections', unit: '/s' },
  { name: 'kill -9 of the leader to the next write', unit: 'ms', less: true, goal: 1 },
  { name: 'catching up: put rate during, relative to before', unit: '%' },
  { name: 'catching up: put rate during, relative to after', unit: '%' },
  { name: 'catching up: leader CPU per put, relative to before', unit: '%', less: true },
  { name: 'catching up: time', unit: 'ms', less: true },
  { name: 'memory of the leader after that', unit: 'MB', less: true },
  { name: 'memory of a follower after that', unit: 'MB', less: true },
  { name: 'restart of a follower with all keys', unit: 'ms', less: true },
  { name: 'memory of the leader with all keys', unit: 'MB', less: true },
  { name: 'memory of a follower with all keys', unit: 'MB', less: true },
]

interface Node {
  http: number
  server: number
  pid: number
  start(): Promise<void>
  kill(): Promise<void>
}

type Cluster = Node[]

async function startCluster(name: TargetName, command: string): Promise<{ nodes: Cluster; stop(): Promise<void> }> {
  const folder = mkdtempSync(join(CACHE, 'cluster-'))
  const settings = join(folder, 'settings.json')
  const noGrpcTls = hasGrpcTls(command) && { ports: { grpc_tls: -1 } }
  writeFileSync(settings, JSON.stringify({ performance: { raft_multiplier: 1 }, ...noGrpcTls }))
  const ports = await pickPorts(15)
  const lan = (n: number) => ports[n * 5 + 3]!
  const nodes = [0, 1, 2].map((n): Node => {
    const [http, dns, server, , wan] = ports.slice(n * 5, n * 5 + 5) as [number, number, number, number, number]
    const args = [
      '-server',
      '-bootstrap-expect=3',
      `-data-dir=${join(folder, String(n))}`,
      `-config-file=${settings}`,
      '-bind=127.0.0.1',
      `-node=bench-${n}`,
      '-log-level=err',
      ...portFlags({ http, dns, server, serfLan: lan(n), serfWan: wan }),
      '-grpc-port=-1',
      ...[0, 1, 2].filter((other) => other !== n).map((other) => `-retry-join=127.0.0.1:${lan(other)}`),
      '-retry-interval=1s',
    ]
    let launched: Launched | undefined
    const node: Node = {
      http,
      server,
      pid: 0,
      async start() {
        launched = launchAgent(command, args)
        launched.child.stderr!.on('data', (data) => process.stderr.write(data))
        node.pid = launched.child.pid!
      },
      async kill() {
        await launched?.kill()
      },
    }
    return node
  })
  const stop = async () => {
    await Promise.all(nodes.map((node) => node.kill()))
    rmSync(folder, { recursive: true, force: true })
  }
  try {
    await Promise.all(nodes.map((node) => node.start()))
    await until(`${name} to accept writes at every server`, async () => {
      const done = await Promise.all(nodes.map((node, n) => send(node, 'PUT', `/v1/kv/bench/start/${n}`, 'x')))
      return done.every(({ body }) => body.trim() === 'true')
    })
    await wait(SETTLE_MS)
    return { nodes, stop }
  } catch (error) {
    await stop()
    throw error
  }
}

function send(
  { http }: Node,
  method: string,
  path: string,
  body?: string,
  timeoutMs = 10_000,
): Promise<{ status: number; body: string }> {
  return new Promise((done, fail) => {
    const call = request(
      { host: '127.0.0.1', port: http, method, path, agent: false, timeout: timeoutMs },
      (response) => {
        let text = ''
        response.setEncoding('utf8')
        response.on('data', (data) => (text += data))
        response.on('end', () => done({ status: response.statusCode!, body: text }))
        response.on('error', fail)
      },
    )
    call.on('timeout', () => call.destroy(new Error('timeout')))
    call.on('error', fail)
    call.end(body)
  })
}

async function until(
  what: string,
  condition: () => Promise<boolean>,
  timeoutMs = START_TIMEOUT_MS,
  pollMs = 5,
): Promise<void> {
  const end = performance.now() + timeoutMs
  while (!(await condition().catch(() => false))) {
    if (performance.now() > end) throw new Error(`timed out waiting for: ${what}`)
    await wait(pollMs)
  }
}

async function roles(nodes: Cluster, up: Cluster = nodes): Promise<{ leader: Node; followers: Node[] }> {
  let address = ''
  await until('a leader', async () => {
    address = JSON.parse((await send(up[0]!, 'GET', '/v1/status/leader')).body) as string
    return nodes.some(({ server }) => address === `127.0.0.1:${server}`)
  })
  const leader = nodes.find(({ server }) => address === `127.0.0.1:${server}`)!
  return { leader, followers: nodes.filter((node) => node !== leader) }
}

async function applied(node: Node): Promise<number> {
  const { body } = await send(node, 'GET', '/v1/agent/self')
  const { Stats } = JSON.parse(body) as { Stats: { raft: { applied_index: string } } }
  return Number(Stats.raft.applied_index)
}

/** @param until interrupts the program, which then prints its results so far */
function run(command: string, args: string[], until?: Promise<void>): Promise<string> {
  return new Promise((done, fail) => {
    const child = spawn(command, args, { stdio: ['ignore', 'pipe', 'pipe'] })
    until?.then(() => child.kill('SIGINT'), fail)
    let output = ''
    child.stdout.on('data', (data) => (output += data))
    child.stderr.on('data', (data) => (output += data))
    child.on('error', fail)
    child.on('exit', (code) => (code === 0 ? done(output) : fail(new Error(`${command} failed:\n${output}`))))
  })
}

async function wrk(
  node: Node,
  path: string,
  connections: number,
  seconds: string,
  script?: string,
  until?: Promise<void>,
): Promise<number> {
  const args = ['-t1', `-c${connections}`, `-d${seconds}`, ...(script === undefined ? [] : ['-s', script])]
  const output = await run('wrk', [...args, `http://127.0.0.1:${node.http}${path}`], until)
  if (/Non-2xx/.test(output)) throw new Error(`failed requests to ${path}:\n${output}`)
  return Number(/Requests\/sec:\s+([\d.]+)/.exec(output)![1])
}

/**
 * Kills the leader and writes to the remaining servers alternately until one succeeds.
 * @returns milliseconds since the kill
 */
async function failover(nodes: Cluster): Promise<number> {
  const { leader, followers } = await roles(nodes)
  const killed = leader.kill()
  const startedAt = performance.now()
  let acknowledged = false
  for (let n = 0; !acknowledged; n++) {
    const response = await send(followers[n % 2]!, 'PUT', `/v1/kv/bench/after/${n}`, 'x', ATTEMPT_MS).catch(
      () => undefined,
    )
    acknowledged = response?.body.trim() === 'true'
    if (!acknowledged) await wait(2)
  }
  const took = performance.now() - startedAt
  await killed
  await leader.start()
  await until('the old leader to rejoin', async () => {
    const here = await applied(leader)
    return here > 0 && here >= (await applied(followers[0]!)) - 10
  })
  await wait(SETTLE_MS)
  return took
}

/** Writes `count` keys. In-flight writes are repeated if the leader changes. */
async function fill(up: Cluster, count: number, pathOf: (n: number) => string): Promise<void> {
  const body = 'x'.repeat(100)
  for (let n = 0; n < count;) {
    const { leader } = await roles(up)
    await pipeline(leader.http, ...LOADERS, () => (n < count ? put(pathOf(n++), body) : undefined)).finished.catch(
      () => {
        n = Math.max(0, n - LOADERS[0] * LOADERS[1])
      },
    )
  }
}

interface Puts {
  rate: number
  /** CPU microseconds per put, for each server. */
  cpu: number[]
}

/** @param until ends the load instead of the usual duration */
async function putLoad(leader: Node, watched: Cluster, script: string, until?: Promise<void>): Promise<Puts> {
  const startedAt = watched.map(({ pid }) => cpuMs(pid))
  const start = performance.now()
  const seconds = until === undefined ? options.seconds : String(LOAD_SECONDS_MAX)
  const rate = await wrk(leader, '/v1/kv/bench/put', 32, seconds, script, until)
  const puts = (rate * (performance.now() - start)) / 1000
  return { rate, cpu: watched.map(({ pid }, n) => ((cpuMs(pid) - startedAt[n]!) * 1000) / puts) }
}

interface CaughtUp {
  before: Puts
  /** From the follower's start until it had caught up. */
  during: Puts
  /** With all three servers caught up. */
  after: Puts
  ms: number
}

/** Restarts a follower that has missed many entries, under load. */
async function catchUp(nodes: Cluster, script: string): Promise<CaughtUp> {
  const lagging = (await roles(nodes)).followers[0]!
  const count = Number(options.behind)
  await lagging.kill()
  const up = nodes.filter((node) => node !== lagging)
  await fill(up, count, (n) => `/v1/kv/bench/behind/${n % 50_000}`)
  const { leader } = await roles(up)
  const other = up.find((node) => node !== leader)!
  const before = await putLoad(leader, [leader, other], script)
  const target = await applied(leader)
  await lagging.start()
  const startedAt = performance.now()
  let caughtUpMs = 0
  const back = until(
    'the follower to catch up',
    async () => (await applied(lagging)) >= target,
    180_000,
    CATCH_UP_POLL_MS,
  ).then(() => {
    caughtUpMs = performance.now() - startedAt
  })
  const during = await putLoad(leader, [leader, other, lagging], script, back)
  const after = await putLoad(leader, [leader, other, lagging], script)
  return { before, during, after, ms: caughtUpMs }
}

function describe({ rate, cpu }: Puts): string {
  return `${rate.toFixed(0)}/s (${cpu.map((us) => us.toFixed(0)).join(' + ')} µs)`
}

async function withKeys(nodes: Cluster, found: Map<string, number>): Promise<void> {
  await fill(nodes, KEYS, (n) => `/v1/kv/bench/many/${n}`)
  const { leader, followers } = await roles(nodes)
  const target = await applied(leader)
  for (const node of followers)
    await until('all keys to replicate', async () => (await applied(node)) >= target, 300_000)
  await wait(10 * SETTLE_MS)
  found.set('memory of the leader with all keys', residentMb(leader.pid).all)
  found.set('memory of a follower with all keys', residentMb(followers[0]!.pid).all)
  const restarted = followers[0]!
  await restarted.kill()
  const startedAt = performance.now()
  await restarted.start()
  await until('the restarted follower to respond', async () => {
    const { status } = await send(restarted, 'GET', `/v1/kv/bench/many/${KEYS - 1}?stale`)
    return status === 200
  })
  found.set('restart of a follower with all keys', performance.now() - startedAt)
}

function median(numbers: number[]): number {
  const sorted = numbers.toSorted((a, b) => a - b)
  return sorted[sorted.length >> 1]!
}

async function measure(name: TargetName, command: string, script: string): Promise<Map<string, number>> {
  const { nodes, stop } = await startCluster(name, command)
  const found = new Map<string, number>()
  try {
    const { leader, followers } = await roles(nodes)
    if (wanted.has('put')) {
      for (const connections of [32, 128]) {
        const rate = await wrk(leader, '/v1/kv/bench/put', connections, options.seconds, script)
        found.set(`KV put at the leader, ${connections} connections`, rate)
      }
    }
    if (wanted.has('get')) {
      await send(leader, 'PUT', '/v1/kv/bench/get', 'x'.repeat(100))
      await wait(SETTLE_MS)
      for (const [how, query] of [
        ['default', ''],
        ['stale', '?stale'],
      ] as const) {
        const rate = await wrk(followers[0]!, `/v1/kv/bench/get${query}`, 32, options.seconds)
        found.set(`${how} get at a follower, 32 connections`, rate)
      }
    }
    if (wanted.has('kill')) {
      const times: number[] = []
      for (let n = 0; n < Number(options.kills); n++) times.push(await failover(nodes))
      console.log(`  ${name}: after a kill ${times.map((ms) => ms.toFixed(0)).join(', ')} ms`)
      found.set('kill -9 of the leader to the next write', median(times))
    }
    if (wanted.has('lag')) {
      const { before, during, after, ms } = await catchUp(nodes, script)
      const phases = [before, during, after].map(describe)
      console.log(
        `  ${name}: puts before, while a follower caught up in ${ms.toFixed(0)} ms, after: ${phases.join(', ')}`,
      )
      found.set('catching up: put rate during, relative to before', (during.rate / before.rate) * 100)
      found.set('catching up: put rate during, relative to after', (during.rate / after.rate) * 100)
      found.set('catching up: leader CPU per put, relative to before', (during.cpu[0]! / before.cpu[0]!) * 100)
      found.set('catching up: time', ms)
      const now = await roles(nodes)
      found.set('memory of the leader after that', residentMb(now.leader.pid).all)
      found.set('memory of a follower after that', residentMb(now.followers[1]!.pid).all)
    }
    if (wanted.has('keys') && KEYS > 0) await withKeys(nodes, found)
    return found
  } finally {
    await stop()
  }
}

const show = (value: number | undefined, unit: string) => (value === undefined ? '-' : figure(value, unit))

function print(pairs: Record<TargetName, Map<string, number>>[]): void {
  console.log(`\nthree durable servers (median of ${pairs.length} pairs)`)
  console.log(`  ${'what'.padEnd(52)}${'Consul'.padStart(10)}${'Proconsul'.padStart(11)}${'ratio'.padStart(8)}   goal`)
  for (const { name, unit, less, goal } of METRICS) {
    const of = (who: TargetName) => pairs.flatMap((pair) => pair[who]?.get(name) ?? [])
    const [theirs, ours] = [of('consul'), of('proconsul')].map((all) => (all.length === 0 ? undefined : median(all)))
    if (theirs === undefined && ours === undefined) continue
    const ratio = theirs === undefined || ours === undefined ? undefined : ours / theirs
    const met =
      goal === undefined || ratio === undefined
        ? ''
        : `${less ? '≤' : '≥'} ${goal}${(less ? ratio <= goal : ratio >= goal) ? '' : '  missed'}`
    console.log(
      `  ${name.padEnd(52)}${show(theirs, unit).padStart(10)}${show(ours, unit).padStart(11)}${(ratio?.toFixed(2) ?? '-').padStart(8)}   ${met}`,
    )
  }
}

mkdirSync(CACHE, { recursive: true })
execFileSync('which', ['wrk'], { stdio: 'ignore' })
const script = join(CACHE, 'put.lua')
writeFileSync(
  script,
  `local n = 0
wrk.method = "PUT"
wrk.body = string.rep("x", 100)
request = function() n = n + 1; return wrk.format(nil, "/v1/kv/bench/put/" .. (n % 1000)) end
`,
)
const who = options.who.split(',') as TargetName[]
const commands: Partial<Record<TargetName, string>> = {}
for (const name of who)
  commands[name] = name === 'consul' ? findConsul(options.consul) : (options.command ?? stagePackage())
console.log(`${cpus().length} × ${cpus()[0]!.model}, ${options.seconds} s per measurement`)
const pairs: Record<TargetName, Map<string, number>>[] = []
for (let i = 0; i < Number(options.pairs); i++) {
  const pair = {} as Record<TargetName, Map<string, number>>
  for (const name of i % 2 === 0 ? who : who.toReversed()) pair[name] = await measure(name, commands[name]!, script)
  pairs.push(pair)
}
print(pairs)

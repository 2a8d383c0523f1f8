/**
 * Measures the cost of ACLs: Consul and Proconsul with 1,000 policies and 10,000 tokens, and Proconsul with ACLs
 * disabled. All three run at once and are loaded alternately, so that machine noise affects them equally; the result is
 * the median of the per-round ratios. Each connection uses its own token.
 */
import { randomUUID } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { Agent, request } from 'node:http'
import { join } from 'node:path'
import { performance } from 'node:perf_hooks'
import { figure } from '../figure.ts'
import { CACHE, dnsperf, median, wrk } from '../load.ts'
import { hasGrpcTls, type StartedAgent, startAgent, type TargetName } from '../targets.ts'

const POLICIES = 1000
const TOKENS = 10_000
/** Policies per token, in addition to the shared read policy. */
const OWN_POLICIES = 2
const INSTANCES = 20
const DNS_INSTANCES = 3
const CONNECTIONS = 32
/** Number of tokens reserved for measuring first use. */
const FRESH = 500
const ROOT: string = randomUUID()
const ANONYMOUS = '00000000-0000-0000-0000-000000000002'

type Variant = 'consul' | 'proconsul' | 'open'
/** Requests per second, and CPU microseconds per request, which varies little with machine load. */
type Round = Record<Variant, { rate: number; cost: number }>

const ALL = join(CACHE, 'tokens-all.lua')
const SOME = join(CACHE, 'tokens.lua')
const get = (path: string, script: string) => (to: StartedAgent, s: string) => wrk(to, s, path, CONNECTIONS, script)
const CASES = [
  { name: 'KV get', goal: 1.4, load: get('/v1/kv/bench/get', SOME) },
  { name: 'KV get, all tokens in turn', goal: 1.4, load: get('/v1/kv/bench/get', ALL) },
  { name: `service health, ${INSTANCES} instances`, goal: 8, load: get('/v1/health/service/web', SOME) },
  { name: 'DNS service A', goal: 1.5, load: (to: StartedAgent, s: string) => dnsperf(to, s, 'api.service.consul A') },
]
const RETAINED_GOAL = 0.9
/** Clock tick of CPU times in /proc on Linux. */
const TICK_MS = 10

export async function benchAccessControl(
  commands: Record<TargetName, string>,
  { pairs, seconds }: { pairs: string; seconds: string },
): Promise<void> {
  const tokens = Array.from({ length: TOKENS }, (): string => randomUUID())
  writeLoad(ALL, tokens.slice(FRESH))
  writeLoad(SOME, tokens.slice(-CONNECTIONS))
  const agents = {
    consul: await open('consul', commands.consul, true),
    proconsul: await open('proconsul', commands.proconsul, true),
    open: await open('proconsul', commands.proconsul, false),
  }
  try {
    for (const agent of Object.values(agents)) await fillCatalog(agent)
    for (const variant of ['consul', 'proconsul'] as const) {
      await secure(agents[variant], tokens)
      const { first, again } = await firstUse(agents[variant], tokens.slice(0, FRESH))
      console.log(
        `  first use of a token, ${variant}: ${first.toFixed(2)} ms, the next: ${again.toFixed(2)} ms (medians)`,
      )
    }
    console.log(`\n${POLICIES} policies, ${TOKENS} tokens (median of ${pairs} rounds)`)
    console.log(
      `  ${'what'.padEnd(30)}    Consul Proconsul  ratio, goal    without ACLs  retained, goal    CPU time per request of each, retained`,
    )
    for (const { name, goal, load } of CASES) {
      const rounds: Round[] = []
      for (let i = 0; i < Number(pairs); i++) {
        const round = {} as Round
        const order: Variant[] = ['consul', 'proconsul', 'open']
        for (const variant of i % 2 === 0 ? order : order.reverse()) {
          const before = cpuMs(agents[variant].pid)
          const rate = await load(agents[variant], seconds)
          const spent = cpuMs(agents[variant].pid) - before
          round[variant] = { rate, cost: (spent * 1000) / (rate * Number(seconds)) }
        }
        rounds.push(round)
      }
      print(name, goal, rounds)
    }
  } finally {
    await Promise.all(Object.values(agents).map((agent) => agent.stop()))
  }
}

function print(name: string, goal: number, rounds: Round[]): void {
  const rate = (variant: Variant) => figure(median(rounds.map((round) => round[variant].rate)), '/s').padStart(10)
  const cost = (variant: Variant) => `${median(rounds.map((round) => round[variant].cost)).toFixed(0)} µs`.padStart(8)
  const ratio = median(rounds.map(({ consul, proconsul }) => proconsul.rate / consul.rate))
  const retained = median(rounds.map((round) => round.proconsul.rate / round.open.rate))
  const retainedCost = median(rounds.map((round) => round.open.cost / round.proconsul.cost))
  const formatGoal = (value: number, least: number) =>
    `${value.toFixed(2).padStart(7)} ≥ ${least}${value >= least ? '       ' : ' missed'}`
  console.log(
    `  ${name.padEnd(30)}${rate('consul')}${rate('proconsul')}${formatGoal(ratio, goal)}${rate('open')}${formatGoal(retained, RETAINED_GOAL)}` +
      `${cost('consul')}${cost('proconsul')}${cost('open')}${retainedCost.toFixed(2).padStart(8)}`,
  )
}

/** CPU time used by a process so far. */
function cpuMs(pid: number): number {
  const fields = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1]!.split(' ')
  return (Number(fields[11]) + Number(fields[12])) * TICK_MS
}

function open(name: TargetName, command: string, secured: boolean): Promise<StartedAgent> {
  const hcl = [
    'disable_update_check = true',
    ...(name === 'consul' && hasGrpcTls(command) ? ['ports { grpc_tls = -1 }'] : []),
    ...(secured
      ? [`acl { enabled = true default_policy = "deny" tokens { master = "${ROOT}" agent = "${ROOT}" } }`]
      : []),
  ]
  return startAgent(name, command, ['-dev', '-node=bench', ...hcl.map((text) => `-hcl=${text}`)], secured ? ROOT : '')
}

/** Writes a wrk script with preformatted requests, to keep the load generator cheap. */
function writeLoad(script: string, tokens: string[]): void {
  writeFileSync(
    script,
    `local tokens = {${tokens.map((token) => `"${token}"`).join(',')}}
local ready = {}
local n = 0
init = function() for i, token in ipairs(tokens) do ready[i] = wrk.format(nil, nil, {["X-Consul-Token"] = token, ["Host"] = "127.0.0.1"}) end end
request = function() n = n + 1; return ready[n % #ready + 1] end
`,
  )
}

const connections = new Agent({ keepAlive: true, maxSockets: 8 })

function send(agent: StartedAgent, method: string, path: string, body: unknown, token = ROOT): Promise<string> {
  return new Promise((done, fail) => {
    const headers = { 'X-Consul-Token': token }
    const call = request(agent.http + path, { method, headers, agent: connections }, (response) => {
      let text = ''
      response.on('data', (data) => (text += data))
      response.on('end', () =>
        response.statusCode === 200 ? done(text) : fail(new Error(`${agent.name}: ${method} ${path}: ${text}`)),
      )
    })
    call.on('error', fail)
    call.end(typeof body === 'string' ? body : JSON.stringify(body))
  })
}

async function fillCatalog(agent: StartedAgent): Promise<void> {
  await send(agent, 'PUT', '/v1/kv/bench/get', 'x'.repeat(100))
  for (let i = 0; i < INSTANCES; i++) {
    for (const service of i < DNS_INSTANCES ? ['web', 'api'] : ['web']) {
      await send(agent, 'PUT', '/v1/catalog/register', {
        Node: `node-${i}`,
        Address: `10.0.0.${i + 1}`,
        Service: { Service: service, Tags: ['v1', 'eu'], Port: 8000 + i, Meta: { version: '1.2.3' } },
        Check: { Name: `${service} alive`, Status: 'passing', ServiceID: service, Output: 'HTTP GET: 200 OK' },
      })
    }
  }
}

async function secure(agent: StartedAgent, tokens: string[]): Promise<void> {
  const read =
    'key_prefix "bench/" { policy = "read" } service_prefix "" { policy = "read" } node_prefix "" { policy = "read" }'
  await send(agent, 'PUT', '/v1/acl/policy', { Name: 'reads', Rules: read })
  await each(POLICIES - 1, (i) => {
    const Rules = `key_prefix "team-${i}/" { policy = "write" } service_prefix "team-${i}-" { policy = "write" }`
    return send(agent, 'PUT', '/v1/acl/policy', { Name: `team-${i}`, Rules })
  })
  await each(tokens.length, (i) => {
    const own = Array.from({ length: OWN_POLICIES }, (_, k) => ({ Name: `team-${(i * 7 + k * 311) % (POLICIES - 1)}` }))
    return send(agent, 'PUT', '/v1/acl/token', { SecretID: tokens[i]!, Policies: [{ Name: 'reads' }, ...own] })
  })
  // DNS queries use the anonymous token.
  await send(agent, 'PUT', `/v1/acl/token/${ANONYMOUS}`, { AccessorID: ANONYMOUS, Policies: [{ Name: 'reads' }] })
}

async function each(count: number, run: (i: number) => Promise<unknown>): Promise<void> {
  const left = Array.from({ length: count }, (_, i) => i).values()
  const work = async () => {
    for (const i of left) await run(i)
  }
  await Promise.all(Array.from({ length: 8 }, work))
}

async function firstUse(agent: StartedAgent, tokens: string[]): Promise<{ first: number; again: number }> {
  const times = { first: [] as number[], again: [] as number[] }
  for (const token of tokens) {
    for (const which of ['first', 'again'] as const) {
      const start = performance.now()
      await send(agent, 'GET', '/v1/kv/bench/get', '', token)
      times[which].push(performance.now() - start)
    }
  }
  return { first: median(times.first), again: median(times.again) }
}

/**
 * `npm run bench -- dev`, `durable` and `tls`: one server over plain HTTP, or with TLS (tls.ts).
 *
 * To cancel out machine noise, Consul and Proconsul run in pairs with alternating order, and the result is the median
 * of the pairs' ratios.
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { figure } from '../figure.ts'
import { CACHE, dnsperf, median, wrk } from '../load.ts'
import { type Mode, residentMb, startTarget, type Target, type TargetName } from '../targets.ts'
import { measureTls, TLS_METRICS } from './tls.ts'

const HEALTH_INSTANCES = 20
const DNS_INSTANCES = 3
const MANY_INSTANCES = 500
const MANY_SERVICES = 1000
const SETTLE_MS = 3000

interface Metric {
  name: string
  unit: string
  /** Lower is better, as for startup time and memory. The ratio is ours to Consul's, so at most 1 is good. */
  less?: boolean
  goal?: number
}

type Measured = Map<string, number>
type Part = Mode | 'tls'

const METRICS: Record<Part, Metric[]> = {
  dev: [
    { name: 'start until a leader answers', unit: 'ms', less: true, goal: 1 },
    { name: 'memory, idle', unit: 'MB', less: true, goal: 1 },
    { name: 'KV get, 32 connections', unit: '/s', goal: 1.5 },
    { name: 'KV put, 1 connection', unit: '/s' },
    { name: 'KV put, 32 connections', unit: '/s', goal: 1.5 },
    { name: 'KV put, 128 connections', unit: '/s' },
    { name: `service health, ${HEALTH_INSTANCES} instances`, unit: '/s', goal: 5 },
    { name: `service health, ${MANY_INSTANCES} instances`, unit: '/s', goal: 10 },
    { name: `catalog of ${MANY_SERVICES} services`, unit: '/s', goal: 3 },
    { name: 'DNS service A', unit: '/s', goal: 3 },
    { name: 'DNS service SRV', unit: '/s' },
    { name: 'memory, after the load', unit: 'MB', less: true },
  ],
  durable: [
    { name: 'start until a leader answers', unit: 'ms', less: true, goal: 1 },
    { name: 'KV put, 1 connection', unit: '/s' },
    { name: 'KV put, 32 connections', unit: '/s', goal: 1 },
    { name: 'KV put, 128 connections', unit: '/s' },
    { name: 'KV get, 32 connections', unit: '/s', goal: 1.3 },
    { name: 'memory, after the load', unit: 'MB', less: true },
  ],
  tls: TLS_METRICS,
}

async function put(target: Target, path: string, body: string): Promise<void> {
  const response = await fetch(target.http + path, { method: 'PUT', body })
  if (!response.ok) throw new Error(`${target.name}: PUT ${path}: ${response.status} ${await response.text()}`)
}

async function fill(target: Target): Promise<void> {
  await put(target, '/v1/kv/bench/get', 'x'.repeat(100))
  for (let i = 0; i < HEALTH_INSTANCES; i++) {
    const services = i < DNS_INSTANCES ? ['web', 'api'] : ['web']
    for (const service of services) {
      const body = {
        Node: `node-${i}`,
        Address: `10.0.0.${i + 1}`,
        Service: { Service: service, Tags: ['v1', 'eu'], Port: 8000 + i, Meta: { version: '1.2.3' } },
        Check: { Name: `${service} alive`, Status: 'passing', ServiceID: service, Output: 'HTTP GET: 200 OK' },
      }
      await put(target, '/v1/catalog/register', JSON.stringify(body))
    }
  }
}

/** Registers one service with many instances on separate nodes, and many services on one node. */
async function fillMany(target: Target): Promise<void> {
  const register = (node: string, service: string, port: number) => ({
    Node: node,
    Address: '10.1.0.1',
    Service: { Service: service, Tags: ['v1', 'eu'], Port: port, Meta: { version: '1.2.3' } },
    Check: { CheckID: `${service}-alive`, Name: 'alive', Status: 'passing', ServiceID: service, Output: '200 OK' },
  })
  const bodies = [
    ...Array.from({ length: MANY_INSTANCES }, (_, i) => register(`many-${i}`, 'many', 9000 + i)),
    ...Array.from({ length: MANY_SERVICES }, (_, i) => register('all', `service-${i}`, 9000)),
  ]
  const next = bodies.values()
  const work = async () => {
    for (const body of next) await put(target, '/v1/catalog/register', JSON.stringify(body))
  }
  await Promise.all([work(), work(), work(), work()])
}

async function measure(name: TargetName, command: string, mode: Part, seconds: string): Promise<Measured> {
  if (mode === 'tls') return measureTls(name, command, seconds, join(CACHE, 'put.lua'))
  const target = await startTarget(name, command, mode)
  try {
    const found: Measured = new Map([['start until a leader answers', target.startMs]])
    await new Promise((done) => setTimeout(done, SETTLE_MS))
    found.set('memory, idle', residentMb(target.pid).all)
    await fill(target)
    const script = join(CACHE, 'put.lua')
    for (const connections of [1, 32, 128]) {
      const plural = connections === 1 ? '' : 's'
      found.set(
        `KV put, ${connections} connection${plural}`,
        await wrk(target, seconds, '/v1/kv/bench/put', connections, script),
      )
    }
    found.set('KV get, 32 connections', await wrk(target, seconds, '/v1/kv/bench/get', 32))
    if (mode === 'dev') {
      found.set(
        `service health, ${HEALTH_INSTANCES} instances`,
        await wrk(target, seconds, '/v1/health/service/web', 32),
      )
      await fillMany(target)
      found.set(
        `service health, ${MANY_INSTANCES} instances`,
        await wrk(target, seconds, '/v1/health/service/many', 32),
      )
      found.set(`catalog of ${MANY_SERVICES} services`, await wrk(target, seconds, '/v1/catalog/services', 32))
      found.set('DNS service A', await dnsperf(target, seconds, 'api.service.consul A'))
      found.set('DNS service SRV', await dnsperf(target, seconds, 'api.service.consul SRV'))
    }
    found.set('memory, after the load', residentMb(target.pid).all)
    return found
  } finally {
    await target.stop()
  }
}

function print(mode: Part, pairs: { consul: Measured; proconsul: Measured }[]): void {
  console.log(`\n${mode} (median of ${pairs.length} pairs)`)
  console.log(`  ${'what'.padEnd(32)}${'Consul'.padStart(10)}${'Proconsul'.padStart(11)}${'ratio'.padStart(8)}   goal`)
  for (const { name, unit, less, goal } of METRICS[mode]) {
    const of = (who: TargetName) => pairs.map((pair) => pair[who].get(name)!)
    const ratio = median(pairs.map((pair) => pair.proconsul.get(name)! / pair.consul.get(name)!))
    const met =
      goal === undefined ? '' : `${less ? '≤' : '≥'} ${goal}${(less ? ratio <= goal : ratio >= goal) ? '' : '  missed'}`
    const [theirs, ours] = [median(of('consul')), median(of('proconsul'))].map((value) => figure(value, unit))
    console.log(
      `  ${name.padEnd(32)}${theirs!.padStart(10)}${ours!.padStart(11)}${ratio.toFixed(2).padStart(8)}   ${met}`,
    )
  }
}

const PUT_SCRIPT = `local n = 0
wrk.method = "PUT"
wrk.body = string.rep("x", 100)
request = function() n = n + 1; return wrk.format(nil, "/v1/kv/bench/put/" .. (n % 1000)) end
`

export async function benchOneServer(
  part: Part,
  commands: Record<TargetName, string>,
  options: { pairs: string; seconds: string },
): Promise<void> {
  writeFileSync(join(CACHE, 'put.lua'), PUT_SCRIPT)
  const pairs: { consul: Measured; proconsul: Measured }[] = []
  for (let i = 0; i < Number(options.pairs); i++) {
    const order: TargetName[] = i % 2 === 0 ? ['consul', 'proconsul'] : ['proconsul', 'consul']
    const pair = {} as { consul: Measured; proconsul: Measured }
    for (const name of order) pair[name] = await measure(name, commands[name], part, options.seconds)
    pairs.push(pair)
  }
  print(part, pairs)
}

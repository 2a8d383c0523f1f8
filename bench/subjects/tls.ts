/**
 * `npm run bench -- tls`: measures HTTPS on one dev-mode server, with keep-alive and with new connections, and
 * writes at the leader of three durable servers that use TLS between them. Certificates use P-256. Each rate comes with
 * the agent's CPU time per request, which varies little with machine load.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { makeTestCa, serverNames, writeAll } from '../../test/support/certificates.ts'
import { pickPorts } from '../../test/support/ports.ts'
import { figure } from '../figure.ts'
import { CACHE, median, wrk } from '../load.ts'
import { cpuMs, hasGrpcTls, type StartedAgent, startAgent, type TargetName } from '../targets.ts'

const RATES = { get: 'HTTPS: KV get', fresh: 'HTTPS: new connections', put: 'TLS: KV put at the leader' }
const costOf = (name: string) => `${name}, CPU`
/** With `less`, lower is better. A goal is for the ratio of Proconsul to Consul. */
const METRICS: { name: string; unit: string; less?: boolean; goal?: number }[] = [
  { name: RATES.get, unit: '/s', goal: 1.3 },
  { name: costOf(RATES.get), unit: 'µs', less: true },
  { name: RATES.fresh, unit: '/s', goal: 0.8 },
  { name: costOf(RATES.fresh), unit: 'µs', less: true },
  { name: RATES.put, unit: '/s', goal: 1.5 },
  { name: costOf(RATES.put), unit: 'µs', less: true },
]

const CONNECTIONS = 32

type Measured = Map<string, number>

/** @param puts path of the wrk script that writes keys */
async function measureTls(name: TargetName, command: string, seconds: string, puts: string): Promise<Measured> {
  const folder = mkdtempSync(join(CACHE, 'tls-'))
  const closing = join(folder, 'close.lua')
  writeFileSync(closing, 'wrk.headers["Connection"] = "close"\n')
  const ca = await makeTestCa()
  const server = await ca.issue(serverNames())
  const files = writeAll(folder, { ca: ca.cert, cert: server.cert, key: server.key })
  const agents: StartedAgent[] = []
  const found = new Map<string, number>()
  async function measure(name: string, pid: number, load: () => Promise<number>): Promise<void> {
    const before = cpuMs(pid)
    const rate = await load()
    found.set(name, rate)
    found.set(costOf(name), ((cpuMs(pid) - before) * 1000) / (rate * Number(seconds)))
  }
  async function start(args: string[], more: object, ports: object): Promise<StartedAgent> {
    const path = join(folder, `${agents.length}.json`)
    const tlsFiles = { ca_file: files.ca, cert_file: files.cert, key_file: files.key }
    const settings = { ...tlsFiles, ...more, ports: { ...ports, ...(hasGrpcTls(command) && { grpc_tls: -1 }) } }
    writeFileSync(path, JSON.stringify(settings))
    const agent = await startAgent(name, command, [`-node=bench-${agents.length}`, `-config-file=${path}`, ...args])
    agents.push(agent)
    return agent
  }

  try {
    const [https] = await pickPorts(1)
    const one = await start(['-dev'], { limits: { http_max_conns_per_client: 10_000 } }, { https })
    await fetch(`${one.http}/v1/kv/bench/get`, { method: 'PUT', body: 'x'.repeat(100) })
    const secured = { ...one, http: `https://127.0.0.1:${https}` }
    const get = (script?: string) => wrk(secured, seconds, '/v1/kv/bench/get', CONNECTIONS, script)
    // Warm up the JIT.
    await get()
    await measure(RATES.get, one.pid, get)
    await measure(RATES.fresh, one.pid, () => get(closing))
    await one.stop()

    const verify = { verify_incoming: true, verify_outgoing: true, verify_server_hostname: true }
    const quick = { autopilot: { server_stabilization_time: '200ms' }, performance: { raft_multiplier: 1 } }
    const durable = (at: number) => ['-server', `-data-dir=${join(folder, `data-${at}`)}`, '-bind=127.0.0.1']
    const leader = await start([...durable(0), '-bootstrap'], { ...verify, ...quick }, {})
    const join0 = `-retry-join=127.0.0.1:${leader.serfLanPort}`
    for (const at of [1, 2]) await start([...durable(at), join0], { ...verify, ...quick }, {})
    while ((await voters(leader)) < 3) await new Promise((done) => setTimeout(done, 100))
    const write = () => wrk(leader, seconds, '/', CONNECTIONS, puts)
    await write()
    await measure(RATES.put, leader.pid, write)
    return found
  } finally {
    await Promise.all(agents.map((agent) => agent.stop()))
    rmSync(folder, { recursive: true, force: true })
  }
}

async function voters({ http }: StartedAgent): Promise<number> {
  const response = await fetch(`${http}/v1/operator/raft/configuration`)
  if (!response.ok) return 0
  const { Servers } = (await response.json()) as { Servers: { Voter: boolean }[] }
  return Servers.filter(({ Voter }) => Voter).length
}

function print(pairs: { consul: Measured; proconsul: Measured }[]): void {
  console.log(`\ntls (median of ${pairs.length} pairs)`)
  console.log(`  ${'what'.padEnd(32)}${'Consul'.padStart(10)}${'Proconsul'.padStart(11)}${'ratio'.padStart(8)}   goal`)
  for (const { name, unit, less, goal } of METRICS) {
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

export async function benchTls(
  commands: Record<TargetName, string>,
  options: { pairs: string; seconds: string },
): Promise<void> {
  const puts = join(CACHE, 'put.lua')
  writeFileSync(puts, PUT_SCRIPT)
  const pairs: { consul: Measured; proconsul: Measured }[] = []
  for (let i = 0; i < Number(options.pairs); i++) {
    const order: TargetName[] = i % 2 === 0 ? ['consul', 'proconsul'] : ['proconsul', 'consul']
    const pair = {} as { consul: Measured; proconsul: Measured }
    for (const name of order) pair[name] = await measureTls(name, commands[name], options.seconds, puts)
    pairs.push(pair)
  }
  print(pairs)
}

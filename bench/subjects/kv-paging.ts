/**
 * `npm run bench -- kv-paging`: the latency of pages among a million keys, and the time and memory of exports.
 * `BENCH_KEYS` sets another number of keys.
 */
import { spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { connect } from '../../src/client/index.ts'
import { CACHE } from '../load.ts'
import { type StartedAgent, startAgent } from '../targets.ts'

const KEYS = Number(process.env.BENCH_KEYS ?? 1_000_000)
const PAGE_SIZE = 100
const SAMPLES = 1000
const TXN_OPS = 64
const VALUE = Buffer.alloc(100, 'x').toString('base64')
const MANAGEMENT = randomUUID()

/** Ten top-level prefixes, each with folders of 100 keys. */
const keyOf = (n: number) => `bench/${n % 10}-${Math.floor(n / 1000)}/${n}`
const show = (what: string, result: string, target = '') =>
  console.log(`${what.padEnd(56)}${result.padStart(20)}   ${target}`)

async function fill({ http }: StartedAgent): Promise<void> {
  let next = 0
  async function work(): Promise<void> {
    while (next < KEYS) {
      const ops = Array.from({ length: Math.min(TXN_OPS, KEYS - next) }, () => {
        return { KV: { Verb: 'set', Key: keyOf(next++), Value: VALUE } }
      })
      const request = { method: 'PUT', headers: { 'X-Consul-Token': MANAGEMENT }, body: JSON.stringify(ops) }
      const response = await fetch(`${http}/v1/txn`, request)
      const body = await response.text()
      if (!response.ok) throw new Error(`PUT /v1/txn: ${response.status} ${body}`)
    }
  }
  await Promise.all(Array.from({ length: 8 }, work))
}

/** @param read returns a full page */
async function showLatency(what: string, read: () => Promise<{ value: unknown[] }>): Promise<void> {
  const times: number[] = []
  for (let n = 0; n < 2 * SAMPLES; n++) {
    const start = performance.now()
    const { value } = await read()
    if (n >= SAMPLES) times.push(performance.now() - start)
    if (value.length !== PAGE_SIZE) throw new Error(`${what}: ${value.length} results`)
  }
  times.sort((a, b) => a - b)
  show(what, `${times[SAMPLES / 2]!.toFixed(2)} / ${times[SAMPLES * 0.99]!.toFixed(2)} ms`, 'under 5 ms')
}

async function showExport(what: string, command: string, { http }: StartedAgent, args: string[]): Promise<void> {
  const start = performance.now()
  const env = { ...process.env, CONSUL_HTTP_ADDR: http, CONSUL_HTTP_TOKEN: MANAGEMENT }
  const child = spawn(command, ['kv', 'export', ...args], { env, stdio: ['ignore', 'ignore', 'inherit'] })
  let peakKb = 0
  const sampler = setInterval(() => {
    const status = readFileSync(`/proc/${child.pid}/status`, 'utf8')
    peakKb = Math.max(peakKb, Number(/VmHWM:\s+(\d+)/.exec(status)?.[1] ?? 0))
  }, 10)
  const code = await new Promise((done) => child.once('exit', done))
  clearInterval(sampler)
  if (code !== 0) throw new Error(`${what}: exit code ${code}`)
  show(what, `${((performance.now() - start) / 1000).toFixed(1)} s, ${(peakKb / 1024).toFixed(0)} MB`, 'flat memory')
}

async function measure(command: string, server: StartedAgent, client: StartedAgent): Promise<void> {
  const at = ({ http }: StartedAgent) => connect({ address: http, token: MANAGEMENT, keepAlive: true, env: {} })
  const { kv, acl } = at(server)
  const scattered = Array.from({ length: PAGE_SIZE }, (_, n) => keyOf(Math.floor((n * KEYS) / PAGE_SIZE)))
  const Rules = scattered.map((key) => `key "${key}" { policy = "read" }`).join('\n')
  await acl.policies.create({ Name: 'scattered', Rules })
  const { SecretID: token } = await acl.tokens.create({ Policies: [{ Name: 'scattered' }] })
  const first = { pageSize: PAGE_SIZE }
  // Keys under "bench/0" have enough after them.
  const anywhere = () => ({ ...first, after: keyOf(10 * Math.floor((Math.random() * KEYS) / 10)) })
  const viaClient = at(client).kv

  console.log(`\nkv-paging, ${KEYS} keys (median / 99th percentile)`)
  await showLatency('a page of 100 entries at a random key', () => kv.page('bench/', anywhere()))
  await showLatency('the same through the client agent', () => viaClient.page('bench/', anywhere()))
  await showLatency('a page for a token that may read 100 scattered keys', () => kv.page('', { ...first, token }))
  await showLatency('a page of 100 folders', () => kv.keysPage('bench/', { ...anywhere(), separator: '/' }))
  const start = performance.now()
  const { value: count } = await kv.count('bench/')
  show(`?count of ${count} keys`, `${(performance.now() - start).toFixed(0)} ms`)
  await showExport('kv export of a tenth, through the client agent', command, client, ['bench/0'])
  await showExport('kv export of all keys, through the client agent', command, client, ['bench/'])
  await showExport('kv export -stale of all keys, from the server', command, server, ['-stale', 'bench/'])
}

export async function benchKvPaging(command: string): Promise<void> {
  const folder = mkdtempSync(join(CACHE, 'kv-paging-'))
  const agents: StartedAgent[] = []
  async function start(name: string, tokenKind: string, args: string[]): Promise<StartedAgent> {
    const acl = `acl { enabled = true, default_policy = "deny", tokens { ${tokenKind} = "${MANAGEMENT}" } }`
    const common = [`-node=bench-${name}`, `-data-dir=${join(folder, name)}`, `-hcl=${acl}`]
    agents.push(await startAgent('proconsul', command, [...common, ...args], MANAGEMENT))
    return agents.at(-1)!
  }
  try {
    const server = await start('server', 'initial_management', ['-server', '-bootstrap'])
    const client = await start('client', 'agent', [`-retry-join=127.0.0.1:${server.serfLanPort}`])
    await fill(server)
    await measure(command, server, client)
  } finally {
    await Promise.all(agents.map((agent) => agent.stop()))
    rmSync(folder, { recursive: true, force: true })
  }
}

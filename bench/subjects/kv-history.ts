/**
 * `npm run bench -- kv-history`: what the history costs a durable put and per version, and how long the deletion
 * and the restore of a large tree take and stall the server. `BENCH_KEYS` sets another number of keys.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { makeHistoryCluster } from '../../test/support/kv-history.ts'
import { pickPorts } from '../../test/support/ports.ts'
import { CACHE, median, requireTool, wrk } from '../load.ts'
import { cpuMs, startTarget } from '../targets.ts'
import { start } from '../watched-agent.ts'

const KEYS = Number(process.env.BENCH_KEYS ?? 100_000)
const VALUE = 'x'.repeat(100)
const TXN_OPS = 64

const show = (what: string, result: string, target = '') =>
  console.log(`${what.padEnd(64)}${result.padStart(28)}   ${target}`)

async function request(method: string, url: string, body: string | null = null): Promise<Response> {
  const response = await fetch(url, { method, body })
  if (!response.ok) throw new Error(`${method} ${url}: ${response.status} ${await response.text()}`)
  return response
}

interface Puts {
  rate: number
  /** Of the whole server, per put. */
  cpuMicros: number
}

/** @param script must give each put a new value, or it would make no version */
async function putRate(command: string, isOn: boolean, seconds: string, script: string): Promise<Puts> {
  const target = await startTarget('proconsul', command, 'durable')
  try {
    if (isOn) await request('PUT', `${target.http}/v1/kv-retention/?versions=100`)
    await wrk(target, '1', '/v1/kv/bench/put', 32, script)
    const before = cpuMs(target.pid)
    const rate = await wrk(target, seconds, '/v1/kv/bench/put', 32, script)
    return { rate, cpuMicros: (1000 * (cpuMs(target.pid) - before)) / (rate * Number(seconds)) }
  } finally {
    await target.stop()
  }
}

/** Heap and arena, beyond those of the same writes without retention. */
function bytesPerVersion(versionsPerKey: number): number {
  setFlagsFromString('--expose-gc')
  const gc = runInNewContext('gc') as () => void
  const used = () => {
    gc()
    gc()
    const { heapUsed, arrayBuffers } = process.memoryUsage()
    return heapUsed + arrayBuffers
  }
  const [off, on] = [false, true].map((isOn) => {
    const before = used()
    const { put, retain, store } = makeHistoryCluster()
    for (let round = 0; round <= versionsPerKey; round++) {
      for (let n = 0; n < KEYS; n++) put(`bench/${n}`, String(round).padEnd(VALUE.length))
      if (round === 0 && isOn) retain('')
    }
    const after = used()
    store.close()
    return after - before
  })
  return (on! - off!) / (KEYS * versionsPerKey) - VALUE.length
}

async function measureTree(): Promise<void> {
  const folder = mkdtempSync(join(CACHE, 'kv-history-'))
  const agent = await start(folder, await pickPorts(5), ['-log-level=err'])
  const url = `http://127.0.0.1:${agent.port}/v1`
  async function timed(what: string, method: string, path: string): Promise<void> {
    await agent.stalls('reset')
    const startedAt = performance.now()
    await (await request(method, url + path)).arrayBuffer()
    const ms = performance.now() - startedAt
    const { clockMs, processorMs, busyMs } = await agent.stalls('read')
    const [took, stall] = [
      `${ms.toFixed(0)} (${busyMs.toFixed(0)})`,
      `${clockMs.toFixed(0)} (${processorMs.toFixed(0)})`,
    ]
    show(what, `${took} ms, stall ${stall} ms`, 'stall under 20 ms')
  }
  try {
    await request('PUT', `${url}/kv-retention/?versions=10`)
    const Value = Buffer.from(VALUE).toString('base64')
    for (let from = 0; from < KEYS; from += TXN_OPS) {
      const ops = Array.from({ length: Math.min(TXN_OPS, KEYS - from) }, (_, n) => ({
        KV: { Verb: 'set', Key: `tree/${from + n}`, Value },
      }))
      await (await request('PUT', `${url}/txn`, JSON.stringify(ops))).arrayBuffer()
    }
    const index = (await request('GET', `${url}/kv/tree/${KEYS - 1}`)).headers.get('X-Consul-Index')
    console.log('in parentheses: CPU time of the main thread')
    await timed(`recursive delete of ${KEYS} keys`, 'DELETE', '/kv/tree/?recurse')
    await timed('the deleted tree with ?at', 'GET', `/kv/tree/?recurse&at=${index}`)
    await timed('its restore', 'PUT', `/kv-restore/tree/?recurse&at=${index}`)
    await timed('its purge', 'DELETE', '/kv-history/tree/?recurse')
  } finally {
    await agent.kill()
    rmSync(folder, { recursive: true, force: true })
  }
}

const PUT_SCRIPT = `local n = 0
local padding = string.rep("x", 90)
request = function()
  n = n + 1
  return wrk.format("PUT", "/v1/kv/bench/put/" .. (n % 1000), nil, padding .. string.format("%010d", n))
end
`

export async function benchKvHistory(command: string, options: { pairs: string; seconds: string }): Promise<void> {
  requireTool('wrk')
  const script = join(CACHE, 'put-new.lua')
  writeFileSync(script, PUT_SCRIPT)
  const pairs: { off: Puts; on: Puts }[] = []
  for (let pair = 0; pair < Number(options.pairs); pair++) {
    const rates = {} as (typeof pairs)[0]
    for (const mode of pair % 2 === 0 ? (['off', 'on'] as const) : (['on', 'off'] as const)) {
      rates[mode] = await putRate(command, mode === 'on', options.seconds, script)
    }
    pairs.push(rates)
  }
  console.log('\nkv-history')
  for (const [field, what, target] of [
    ['rate', 'durable puts per second, 32 connections', 'at least 0.85'],
    ['cpuMicros', 'CPU time per put in µs', ''],
  ] as const) {
    const [off, on] = (['off', 'on'] as const).map((mode) => median(pairs.map((pair) => pair[mode][field])).toFixed(0))
    const ratio = median(pairs.map(({ off, on }) => on[field] / off[field])).toFixed(2)
    show(`${what}: off, on, ratio`, `${off}, ${on}, ${ratio}`, target)
  }
  for (const versions of [10, 1]) {
    const bytes = `${bytesPerVersion(versions).toFixed(0)} bytes`
    show(`memory per version beyond its value, ${versions} per key`, bytes, versions > 1 ? 'at most 100' : '')
  }
  await measureTree()
}

/**
 * Overload of the CPU, on a clock that only work advances: RPC streams, the scheduler and admission control are real.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as tick } from 'node:timers/promises'
import { WAIT_SECONDS_MAX } from '../../../base/limits/table.ts'
import { silentLog } from '../../../base/logging/log.ts'
import { RecentCallers } from '../../../base/metrics/callers.ts'
import { NO_METRICS } from '../../../base/metrics/metrics.ts'
import { NODE_LOOP, withScheduler } from '../../../host/scheduler.ts'
import { ConsulError, ERRORS } from '../../../model/errors.ts'
import type { Caller, Method } from '../../../model/rpc.ts'
import { METHOD_CODECS } from '../../../wire/rpc/methods.ts'
import { encodeCall, ResponseReader } from '../../../wire/rpc/rpc.ts'
import { identityOf } from '../../acl/identity.ts'
import { type ResolveToken, staticToken } from '../../acl/resolved-token.ts'
import { CallServer } from '../../network/rpc/calls.ts'
import { ReplyEncoder } from '../../network/rpc/reply-encoder.ts'
import { portMeters } from '../../telemetry/meters.ts'
import { makeGate } from './gate.ts'

const { args: ARGS, reply: REPLY } = METHOD_CODECS['KVS.Get']
/** A read takes this many slices of 2 ms. */
const SLICES = { short: 1, long: 20 }

interface Call {
  token: string
  sentAt: number
  tookMs?: number
  error?: string
  abandon(): void
}

/** Only `locks` may hold a lock. `uncached` takes a lookup. */
const resolveToken: ResolveToken = (accessor) => {
  if (accessor.startsWith('invented')) throw new ConsulError('acl-not-found')
  const allowed = (resource: string) => resource !== 'session' || accessor === 'locks'
  const resolved = staticToken({ allowed, all: false, accessor })
  return accessor === 'uncached' ? tick(resolved) : resolved
}

function server() {
  const clock = { now: 0 }
  const loop = withScheduler({ ...NODE_LOOP, now: () => clock.now })
  const host = { ...loop, wake: () => () => {}, metrics: NO_METRICS, log: silentLog }
  const { scheduler } = host
  function* work(slices: number) {
    for (let left = slices; left > 0; left--) {
      clock.now += 2
      if (left > 1) yield
    }
    return REPLY.zero()
  }
  const reads = {
    peek: (_: string, { Key }: { Key: string }) => (Key === 'short' ? work(1).next().value : undefined),
    async call(
      _: string,
      { Key }: { Key: keyof typeof SLICES },
      { activity, signal }: Parameters<Caller['call']>[2] & {},
    ) {
      if (Key === 'long') await scheduler.longWork.wait(activity, { signal, refuse: () => new Error('refused') })
      return scheduler.run(work(SLICES[Key]), signal)
    },
  }
  const caller = makeGate(reads as unknown as Caller, {
    host,
    resolveToken,
    server: { datacenter: 'dc1', leads: () => false },
  })
  const callers = new RecentCallers(0)
  callers.identityOf = (token) => identityOf(resolveToken, token)
  const common = { log: silentLog, meters: portMeters(NO_METRICS), contain() {}, encoder: new ReplyEncoder(host) }
  const calls: Call[] = []
  const open = new Set<Call>()

  function send(token: string, Key: string, RequireConsistent = false): Call {
    const write = (bytes: Uint8Array) => {
      const { header } = new ResponseReader().push(bytes)[0]!
      if (open.delete(call)) Object.assign(call, { tookMs: clock.now - call.sentAt, error: header.Error })
    }
    const duplex = { from: 'agent:1', unsent: 0, whenSent() {}, consumed() {}, destroy() {}, end() {}, write }
    const stream = new CallServer(duplex, { ...common, caller, callers, methods: 'all', host })
    const call: Call = { token, sentAt: clock.now, abandon: () => open.delete(call) && stream.end() }
    calls.push(call)
    open.add(call)
    stream.data(encodeCall(1, 'KVS.Get', (w) => ARGS.write(w, { Key, Token: token, RequireConsistent })))
    return call
  }

  /** Runs event loop ticks. Each source sends at its period, whatever became of its earlier calls. */
  async function run(ms: number, sources: [periodMs: number, send: () => void][], timeoutMs = Infinity) {
    const start = clock.now
    const sent = sources.map(() => 0)
    while (clock.now < start + ms) {
      const before = clock.now
      for (const [i, [periodMs, sendOne]] of sources.entries())
        for (; start + sent[i]! * periodMs <= before; sent[i]!++) sendOne()
      for (const call of open) {
        if (before - call.sentAt < timeoutMs) break
        call.abandon()
      }
      await tick()
      if (clock.now === before) clock.now += 1
    }
  }
  return { caller, clock, calls, open, send, run }
}

const isServed = ({ error }: Call) => error === ''
const longest = (calls: Call[]) => Math.max(...calls.map(({ tookMs = Infinity }) => tookMs))

for (const [kind, slices] of Object.entries(SLICES)) {
  test(`at ten times the capacity for ${kind} reads, most of it is used well, and other callers are served`, async () => {
    const { clock, calls, open, send, run } = server()
    const costMs = 2 * slices
    const others: [number, () => void][] = [
      [200, () => send('modest', 'short')],
      [500, () => send('heavy', 'short', true)],
    ]
    await run(2000, [[costMs / 10, () => send('heavy', kind)], ...others], 1000)
    const from = clock.now
    await run(3000, [[costMs / 10, () => send('heavy', kind)], ...others], 1000)
    assert.ok(open.size <= (1.1 * 10 * 1000) / costMs, `${open.size} calls wait`)
    const served = calls.filter((call) => isServed(call) && call.sentAt + call.tookMs! >= from).length
    assert.ok(served * costMs >= 0.8 * 3000, `${served} were served`)
    await run(3000, others, 1000)
    assert.ok(open.size <= others.length)
    const modest = calls.filter((call) => call.token === 'modest' && !open.has(call))
    assert.ok(modest.every(isServed))
    assert.ok(longest(modest) < 250, `${longest(modest)} ms`)
  })

  test(`a burst of ${kind} reads waits, and none is refused`, async () => {
    const { calls, send, run } = server()
    for (let ms = 0; ms < 4000; ms += 2 * slices) send('import', kind)
    await run(4500, [])
    assert.ok(calls.every(isServed))
  })
}

test("a lock's monitor goes before the backlog of its own token", async () => {
  const { send, run } = server()
  for (let n = 0; n < 2000; n++) send('heavy', 'short')
  await run(200, [])
  const monitor = send('heavy', 'short', true)
  await run(200, [])
  assert.ok(longest([monitor]) < 25)
})

for (const kind of Object.keys(SLICES)) {
  test(`invented tokens share one turn for ${kind} reads, which a valid token leaves once it is resolved`, async () => {
    const { send, run } = server()
    for (let n = 0; n < 500; n++) send(`invented-${n}`, kind, true)
    await run(100, [])
    const valid = [send('modest', kind), send('uncached', kind)]
    await run(600, [])
    assert.ok(longest(valid) < (kind === 'short' ? 25 : 500), `${longest(valid)} ms`)
  })
}

test('consistent reads go before those of other tokens only if their token may hold a lock', async () => {
  async function share(token: string): Promise<number> {
    const { calls, send, run } = server()
    for (let n = 0; n < 500; n++) for (const each of [token, 'modest']) send(each, 'short', each === token)
    await run(100, [])
    const waiting = calls.filter(({ tookMs }) => tookMs === undefined)
    await run(400, [])
    const served = waiting.filter(isServed)
    return Math.round((10 * served.filter((call) => call.token === token).length) / served.length)
  }
  assert.deepEqual([await share('invented'), await share('one-key'), await share('locks')], [5, 5, 8])
})

test('a busy server answers only probes and futile lookups at once', async () => {
  const { caller, send, run } = server()
  for (let n = 0; n < 500; n++) send('heavy', 'short')
  await run(100, [])
  const isImmediate = (method: Method, args = {}) =>
    caller.peek(method, { Key: 'short', ...args } as never) !== undefined
  for (const method of ['Status.Ping', 'Status.RaftStats', 'Status.Leader', 'ACL.WatchChanges'] as const)
    assert.ok(isImmediate(method), method)
  assert.ok(isImmediate('ACL.TokenRead', { Token: 'invented', AllowStale: true }))
  assert.ok(!isImmediate('ACL.TokenRead', { Token: 'heavy', AllowStale: true }))
  assert.ok(!isImmediate('Status.Leader', { Datacenter: 'dc2' }))
  assert.ok(!isImmediate('Operator.Usage'))
  await run(1000, [])
})

test('callers without a timeout are refused at the deadline, and after that at once', async () => {
  const { calls, send, run } = server()
  await run(1000 * WAIT_SECONDS_MAX + 8000, [[2 / 3, () => send('heavy', 'short')]])
  const refused = calls.filter(({ error }) => error)
  assert.deepEqual(
    [...new Set(refused.map(({ error }) => error))],
    [`${ERRORS['retry-elsewhere'].text}: overloaded (queue cpu)`],
  )
  assert.ok(refused[0]!.tookMs! >= 1000 * WAIT_SECONDS_MAX)
  assert.ok(longest(calls.filter(({ tookMs }) => tookMs !== undefined)) < 1000 * WAIT_SECONDS_MAX + 100)
  assert.ok(longest(refused.slice(-100)) < 1000)
})

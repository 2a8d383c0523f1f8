/** How sources are combined, and how their users repeat and cancel lookups. The commands are simulated. */
import assert from 'node:assert/strict'
import { EventEmitter, once } from 'node:events'
import { test } from 'node:test'
import { type LogRecord, makeLog } from '../../../base/logging/log.ts'
import { seededRandom } from '../../../base/random.ts'
import type { CaptureRequest } from '../../../host/host.ts'
import { makePrimaryGateways } from '../../mesh/wan-federation/primary-gateways.ts'
import { makeJoins } from '../gossip/joins.ts'
import { discover } from './discover.ts'

/** @param outputs by program, one for each run. A program without one never ends. */
function setUp(outputs: Record<string, (string | Error)[]>) {
  const events = new EventEmitter()
  const records: LogRecord[] = []
  const runs: CaptureRequest[] = []
  const timers = new Map<() => void, number>()
  const clock = { now: 0 }
  const sink = (record: LogRecord) => {
    records.push(record)
    events.emit(record.message)
  }
  const host = {
    now: () => clock.now,
    date: () => 0,
    random: seededRandom(1),
    log: makeLog('agent', sink, () => 'debug'),
    wake(at: number, run: () => void) {
      timers.set(run, at)
      return () => void timers.delete(run)
    },
    async capture(request: CaptureRequest) {
      runs.push(request)
      events.emit(`run ${request.args[0]}`)
      const output = outputs[request.args[0]!]?.shift() ?? (await new Promise<never>(() => {}))
      if (output instanceof Error) throw output
      return output
    },
  }
  const settle = () => new Promise((done) => setImmediate(done))
  async function advance(ms: number): Promise<void> {
    await settle()
    clock.now += ms
    for (const [run, at] of [...timers]) if (at <= clock.now && timers.delete(run)) run()
  }
  return { host, events, records, runs, advance, settle }
}

test('a hanging or failing source hides no other, and leaving cancels it', async () => {
  const { host, events, records, runs } = setUp({ good: ['10.0.0.1 10.0.0.2\n'], bad: [new Error('no: s3same')] })
  const sources = ['exec=hang', 'exec=bad --token s3same', 'exec=good', '10.0.0.1']
  const started = Promise.all([once(events, 'run hang'), once(events, 'Cannot discover address')])
  const batches = discover(sources, { host, cluster: 'LAN', signal: new AbortController().signal })
  assert.deepEqual((await batches.next()).value, ['10.0.0.1'])
  assert.deepEqual((await batches.next()).value, ['10.0.0.2'])
  await started
  await batches.return(undefined)
  assert.ok(runs.every(({ signal }) => signal.aborted))
  assert.deepEqual(
    records.filter(({ level }) => level === 'error').map(({ fields }) => fields),
    [{ cluster: 'LAN', address: 'exec=bad hidden', error: 'discover-exec: no: hidden' }],
  )
})

test('each join attempt looks up anew, a requested join never does, and a stop cancels', async () => {
  const { host, events, runs, advance } = setUp({ servers: ['', '10.0.0.1'] })
  const joined: (readonly string[])[] = []
  const config = { atStart: [], retry: [], retryIntervalMs: 10, attemptsMax: 0 }
  const join = async (addresses: readonly string[]) => Promise.reject(new Error(`refused ${joined.push(addresses)}`))
  const joins = makeJoins({
    host,
    lan: { join },
    wan: undefined,
    isCutOff: () => false,
    stopAgent: assert.fail,
    configs: { lan: { ...config, atStart: ['exec=servers'] }, wan: config },
  })
  const failed = () => once(events, 'Join cluster failed, will retry')
  await Promise.all([failed(), joins.atStart()])
  await Promise.all([failed(), advance(10)])
  assert.deepEqual(joined, [['10.0.0.1']])
  await assert.rejects(joins.join(['exec=servers'], 'lan'))
  assert.equal(runs.length, 2)
  await Promise.all([once(events, 'run servers'), advance(10)])
  assert.equal(runs[2]?.signal.aborted, false)
  joins.stop()
  assert.equal(runs[2]?.signal.aborted, true)
})

test('primary gateways are looked up once per interval, and outlast a failed lookup', async () => {
  const { host, events, runs, advance, settle } = setUp({
    gateways: ['10.0.0.1 [::1]:9', new Error('down'), '10.0.0.2'],
  })
  const gateways = makePrimaryGateways(host, { primaryGateways: ['a:1', 'exec=gateways'], retryIntervalMs: 10 })
  assert.deepEqual(await Promise.all([gateways.refresh(), gateways.refresh()]), [true, true])
  await advance(9)
  assert.deepEqual([await gateways.refresh(), runs.length], [false, 1])
  await advance(1)
  assert.deepEqual([await gateways.refresh(), runs.length], [false, 2])
  assert.deepEqual(gateways.addresses(), ['a:1', '10.0.0.1:8443', '[::1]:9'])
  await advance(10)
  assert.equal(await gateways.refresh(), true)
  await settle()
  assert.deepEqual(gateways.addresses(), ['a:1', '10.0.0.2:8443'])
  await advance(10)
  const hanging = gateways.refresh()
  await once(events, 'run gateways')
  await advance(5_000)
  assert.equal(await hanging, false)
  gateways.stop()
  assert.equal(runs[3]?.signal.aborted, true)
})

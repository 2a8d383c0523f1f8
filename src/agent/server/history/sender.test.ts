/** Bursts of failures, sent to receivers that limit size, time or rate in ways that their statuses do not reveal. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { OutboundRequest } from '../../../host/host.ts'
import type { HistoryEvent } from '../../../model/catalog/history.ts'
import type { Destination } from '../../../model/catalog/notify.ts'
import { ACCEPTED, NotifierRig, type Reply } from './notifier.testing.ts'

const BURST = 250
/** 0 is a reset connection. */
const STATUSES = [0, 302, 403, 413, 429, 502]
const namesOf = (count: number, prefix = 's') => Array.from({ length: count }, (_, n) => `${prefix}${n}`)
const eventsOf = ({ body }: OutboundRequest): HistoryEvent[] => JSON.parse(body).Events
const critical = (names: string[]) => names.map((name) => `${name} critical`)

function fail(rig: NotifierRig, names: string[], Output = 'connection refused'): void {
  for (const name of names) rig.set(name, { [name]: 'critical' }, { Output })
}

/** A leader that has already delivered a message. */
async function leader(respond: NotifierRig['respond'], fields: Partial<Destination> = {}): Promise<NotifierRig> {
  const rig = await NotifierRig.start({ filter: 'Status == "critical"', stableMs: 0, ...fields })
  fail(rig, ['earlier'])
  await rig.advance(10_000)
  assert.equal(rig.requests.splice(0).length, 1)
  rig.respond = respond
  return rig
}

/** Sends a burst and a later alert, which must all be accepted once, in order and in full. @returns the requests */
async function deliversBurst(respond: NotifierRig['respond'], withinMs: number) {
  const rig = await leader(respond)
  fail(rig, namesOf(BURST))
  await rig.advance(5000)
  fail(rig, ['later'])
  await rig.advance(withinMs - 5000)
  const requests = [...rig.requests]
  assert.deepEqual(rig.told(), critical([...namesOf(BURST), 'later']))
  assert.deepEqual([rig.metric('notify.shortened'), rig.status.FailingSince], [0, null])
  return { requests, failures: requests.filter(({ reply }) => reply !== ACCEPTED).length }
}

test('a burst passes a firewall that refuses over 8 KiB, whatever it responds', async () => {
  for (const status of STATUSES) {
    const { failures } = await deliversBurst(({ body }) => (body.length > 8192 ? { status } : ACCEPTED), 15_000)
    assert.ok(failures <= 8, `${failures} failures with status ${status}`)
  }
})

test('a receiver that takes one event at a time gets them all', async () => {
  for (const refusal of [{ status: 500 }, { status: 503, retryAfter: '1' }]) {
    const { failures } = await deliversBurst((request) => (eventsOf(request).length > 1 ? refusal : ACCEPTED), 60_000)
    assert.ok(failures < BURST / 10, `${failures} failures`)
  }
})

test('a slow receiver gets messages that it can finish before the timeout', async () => {
  for (const [eventMs, failuresMax] of [
    [50, 2],
    [1000, 8],
  ] as const) {
    const slow = (request: OutboundRequest) => ({ ...ACCEPTED, afterMs: eventsOf(request).length * eventMs })
    const { failures } = await deliversBurst(slow, BURST * eventMs + failuresMax * 12_000 + 5000)
    assert.ok(failures >= 2 && failures <= failuresMax, `${failures} failures`)
  }
})

test('a receiver that limits its rate still gets large messages', async () => {
  for (const [windowMs, retryAfter] of [
    [1000, ''],
    [10_000, ''],
    [60_000, ''],
    [60_000, '60'],
  ] as const) {
    const rig = await leader(() => ACCEPTED)
    const { now } = rig.history.host
    let opensAt = now() + windowMs + 1000
    rig.respond = () => {
      if (now() < opensAt) return { status: 503, retryAfter }
      opensAt = now() + windowMs
      return ACCEPTED
    }
    fail(rig, namesOf(BURST))
    await rig.advance(12 * windowMs)
    assert.ok(rig.requests.filter(({ reply }) => reply === ACCEPTED).length <= 7)
    assert.deepEqual(rig.told(), critical(namesOf(BURST)), `one message in ${windowMs} ms`)
  }
})

test('a receiver that is down or refuses the credentials loses nothing, and a repeated message keeps its ID', async () => {
  for (const status of [401, ...STATUSES]) {
    const rig = await leader(() => ({ status }))
    fail(rig, namesOf(20), 'Get "http://app.test/": refused')
    await rig.advance(600_000)
    const ids = rig.requests.map(({ headers }) => headers['Webhook-Id'])
    assert.equal(ids[0], ids[1])
    assert.equal(new Set(ids).size, new Set(rig.requests.map(({ body }) => body)).size)
    assert.ok(status === 413 || ids.length < 25, `${ids.length} requests`)
    rig.respond = () => ACCEPTED
    await rig.advance(62_000)
    assert.deepEqual(rig.told(), critical(namesOf(20)))
    assert.deepEqual([rig.metric('notify.shortened'), rig.metric('notify.skipped')], [0, 0])
  }
})

test('an event whose output a firewall refuses is shortened, and the others are not', async () => {
  for (const [Output, arrives] of [
    ['Get "http://10.0.0.1/": refused', 'Get "(link)": refused'],
    ['<script>', ''],
  ] as const) {
    const rig = await leader(({ body }) => (/http:|<script/.test(body) ? { status: 403 } : ACCEPTED))
    fail(rig, namesOf(20), Output)
    fail(rig, ['later'])
    await rig.advance(20_000)
    const accepted = rig.requests.filter(({ reply }) => reply === ACCEPTED).flatMap(eventsOf)
    assert.deepEqual(
      accepted.map(({ Output }) => Output),
      [...Array(20).fill(arrives), 'connection refused'],
    )
  }
})

test('no event is skipped for a receiver that fails only while it stores events', async () => {
  const rig = await leader((request) => (eventsOf(request).some(({ CheckID }) => CheckID) ? { status: 500 } : ACCEPTED))
  fail(rig, ['web'])
  await rig.advance(600_000)
  rig.respond = () => ACCEPTED
  await rig.advance(61_000)
  assert.deepEqual(rig.told(), ['web critical'])
})

test('a chat behind a size limit gets fewer lines, and the summary again after the backlog', async () => {
  const rig = await leader(({ body }) => (body.length > 2000 ? { status: 403 } : ACCEPTED), { format: 'slack' })
  fail(rig, namesOf(100), 'x'.repeat(150))
  await rig.advance(45_000)
  assert.equal(rig.metric('notify.delivered'), 101)
  rig.requests.length = 0
  fail(rig, namesOf(100, 't'))
  await rig.advance(5000)
  assert.match(rig.requests[0]!.body, /and \d\d more/)
  assert.equal(rig.metric('notify.delivered'), 201)
})

test('after an election, a receiver that ignores known IDs is not left with the start of a split message', async () => {
  const [ids, statuses] = [new Set<string>(), [] as string[]]
  const rig = await leader(() => ({ ...ACCEPTED, afterMs: 5000 }))
  fail(rig, ['first'])
  await rig.advance(2000)
  // These gather in one message meanwhile.
  for (const status of ['critical', 'passing']) rig.set('web', { web: status })
  let reply: Reply = { status: 0 }
  rig.respond = (request) => {
    const id = request.headers['Webhook-Id']!
    if (!ids.has(id)) statuses.push(...eventsOf(request).map(({ Status }) => Status))
    ids.add(id)
    return reply
  }
  await rig.advance(10_000)
  assert.deepEqual(statuses, ['critical', 'passing', 'critical'])
  reply = ACCEPTED
  await rig.elect()
  await rig.advance(5000)
  assert.equal(statuses.at(-1), 'passing')
})

test('the first failure of a new check neither delays nor repeats its notification', async () => {
  const rig = await NotifierRig.start({ filter: 'Status == "critical"', stableMs: 10_000 })
  rig.set('web', { web: 'critical' }, { Type: 'http' })
  await rig.advance(8000)
  rig.set('web', { web: 'critical' }, { Type: 'http', Output: 'refused' })
  await rig.advance(6000)
  assert.equal(eventsOf(rig.requests[0]!)[0]!.Output, 'refused')
  await rig.advance(60_000)
  assert.deepEqual(rig.told(), ['web critical'])
})

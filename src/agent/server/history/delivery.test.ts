/** Examples of what is sent, and of retries, refusals and formats. truth.test.ts has the general rule. */
import assert from 'node:assert/strict'
import { createHmac } from 'node:crypto'
import { test } from 'node:test'
import { systemMetadata } from '../../../core/store/system-metadata.ts'
import type { Destination } from '../../../model/catalog/notify.ts'
import { DAY_MS } from './journal.testing.ts'
import { ACCEPTED, NotifierRig, URL } from './notifier.testing.ts'

const CRITICAL = { filter: 'Status == "critical"' }
const CURSOR = 'proconsul-notify:ops'
const hmac = (key: string | Buffer, text: string) => createHmac('sha256', key).update(text).digest('base64')
const cursorOf = ({ store }: NotifierRig) => Number(store.read((txn) => systemMetadata(txn, CURSOR)))
const setWeb = (rig: NotifierRig, status: string) => rig.set('web', { web: status })
const leader = (fields: Partial<Destination> = {}) => NotifierRig.start(fields, (rig) => setWeb(rig, 'passing'))

async function toldSoon(rig: NotifierRig): Promise<string[]> {
  await rig.advance(100_000)
  return rig.told()
}

test('short outages and maintenance are no failures, and an idle destination writes nothing', async () => {
  const rig = await leader(CRITICAL)
  setWeb(rig, 'critical')
  await rig.advance(20_000)
  setWeb(rig, 'passing')
  await rig.advance(5000)
  rig.set('web', { '_service_maintenance:web': 'critical' })
  setWeb(rig, 'critical')
  rig.remove('web')
  assert.deepEqual(await toldSoon(rig), [])
  const { applied } = rig.store
  await rig.advance(DAY_MS)
  await rig.trim()
  assert.equal(rig.store.applied, applied)
  await rig.elect()
  assert.deepEqual(await toldSoon(rig), [], 'no gap')
})

test('a node that fails and is removed is reported as failed, and so is its return', async () => {
  const rig = await leader({ filter: 'Service == "web" and Status == "critical"' })
  rig.set('', { serfHealth: 'critical' })
  await rig.advance(8000)
  rig.remove('')
  assert.deepEqual(await toldSoon(rig), ['n1 critical', 'n1 check-removed'])
  await rig.elect()
  assert.deepEqual(await toldSoon(rig), [])
  setWeb(rig, 'passing')
  assert.deepEqual(await toldSoon(rig), ['n1 node-registered'])
})

test('a restart during maintenance is no failure', async () => {
  const rig = await leader(CRITICAL)
  const maintenance = { '_service_maintenance:web': 'critical' }
  for (const checks of [
    maintenance,
    { web: 'critical' },
    undefined,
    { ...maintenance, web: 'critical' },
    { web: 'passing' },
  ]) {
    if (checks === undefined) rig.remove('web')
    else rig.set('web', checks)
    await rig.advance(4000)
  }
  assert.deepEqual(await toldSoon(rig), [])
})

test('an instance that never passes is reported with its output, and its end as a deregistration', async () => {
  const rig = await NotifierRig.start({ ...CRITICAL, format: 'slack' })
  setWeb(rig, 'critical')
  await rig.advance(2000)
  rig.set('web', { web: 'critical' }, { Output: 'connection refused' })
  await rig.advance(40_000)
  rig.remove('web')
  await rig.advance(40_000)
  assert.match(rig.requests.map(({ body }) => body).join(), /critical.*connection refused.*instance was deregistered/)
})

test('a crash loop is reported once and holds back no cursor, also if the check is registered separately', async () => {
  const rig = await NotifierRig.start(CRITICAL)
  for (let n = 0; n < 100; n++) {
    rig.set('web')
    setWeb(rig, 'critical')
    await rig.advance(4000)
    rig.remove('web')
    await rig.advance(5000)
    assert.deepEqual(rig.told(), n === 3 ? ['web critical'] : [])
  }
  assert.ok(cursorOf(rig) > rig.store.applied - 50)
  setWeb(rig, 'passing')
  assert.deepEqual(await toldSoon(rig), ['web check-removed', 'web instance-registered'])
})

test("a node's removal stands for that of its instances, unless the filter selects only those", async () => {
  for (const [filter, told] of [
    ['', 'n1 node-deregistered'],
    ['ServiceID == "web"', 'web instance-deregistered'],
  ] as const) {
    const rig = await leader({ filter })
    rig.remove('')
    assert.deepEqual(await toldSoon(rig), [told])
  }
})

test('a flapping check is reported once, holds back no cursor, and its last status follows', async () => {
  const rig = await leader()
  for (let n = 0; n < 200; n++) {
    setWeb(rig, n % 2 === 0 ? 'critical' : 'passing')
    await rig.advance(10_000)
  }
  assert.ok(cursorOf(rig) > rig.store.applied - 15)
  assert.deepEqual(await toldSoon(rig), ['web critical', 'web passing'])
})

test('the cursor of 0.4.0 is continued: old failures are not repeated, and their ends are sent', async () => {
  const rig = await NotifierRig.start(CRITICAL, (old) => {
    for (const name of ['web', 'db']) old.set(name, { [name]: 'critical' })
    const Entry = { Key: CURSOR, Value: String(old.store.applied), CreateIndex: 0, ModifyIndex: 0 }
    old.cluster.apply({ type: 'SystemMetadata', body: { Op: 'upsert', Entry } })
    old.set('db', { db: 'passing' })
  })
  assert.deepEqual(await toldSoon(rig), ['db passing'])
  setWeb(rig, 'passing')
  assert.deepEqual(await toldSoon(rig), ['web passing'])
})

test('a failure that a lost cluster has reported gets its end from the one that restores its snapshot', async () => {
  const [lost, fresh] = [await leader(CRITICAL), await NotifierRig.start(CRITICAL)]
  setWeb(lost, 'critical')
  assert.deepEqual(await toldSoon(lost), ['web critical'])
  await fresh.advance(200_000)
  await fresh.restore(lost.store.snapshot())
  setWeb(fresh, 'passing')
  assert.deepEqual(await toldSoon(fresh), ['gap', 'web passing'])
})

test('a wider filter, a leader without the destination and a full disk lose nothing', async () => {
  const rig = await leader({ filter: 'Service == "db"' })
  setWeb(rig, 'critical')
  assert.deepEqual(await toldSoon(rig), [])
  await rig.notifier.configure([{ ...rig.destination, ...CRITICAL }])
  assert.deepEqual(await toldSoon(rig), ['web critical'])
  await rig.elect([])
  setWeb(rig, 'passing')
  rig.canWrite = false
  await rig.elect()
  assert.deepEqual(await toldSoon(rig), ['web passing'])
  rig.canWrite = true
  await rig.notifier.configure([])
  assert.equal(rig.store.count('system-metadata'), 0)
})

test('a receiver that fails gets the same message until it accepts it, and its credentials are never shown', async () => {
  const rig = await leader({ stableMs: 0 })
  const statuses = [0, 302, 401, 403, 404, 429, 500]
  for (const status of statuses) {
    rig.respond = () => ({ status, body: `Cannot POST ${URL}` })
    rig.set(`s${status}`)
    await rig.advance(200_000)
    assert.match(rig.status.LastError, status ? new RegExp(`${status}`) : /"https:\/\/chat.test": dial/)
    assert.doesNotMatch(rig.status.LastError, /hunter22|T0PSECRET|abcdef123/)
  }
  assert.ok(rig.requests.length < 40 && rig.requests.every(({ manualRedirect }) => manualRedirect))
  assert.equal(new Set(rig.requests.map(({ headers, body }) => headers['Webhook-Id'] + body)).size, 1)
  assert.deepEqual([rig.metric('notify.pending'), rig.metric('notify.failed')], [7, rig.requests.length])
  assert.ok(rig.metric('notify.failing_seconds') > 1390)
  rig.respond = () => ({ status: 429, retryAfter: '300' })
  await rig.advance(61_000)
  rig.respond = () => ACCEPTED
  await rig.advance(210_000)
  assert.deepEqual(rig.told(), [], 'as the receiver has asked')
  assert.deepEqual(
    await toldSoon(rig),
    statuses.map((status) => `s${status} instance-registered`),
  )
  assert.deepEqual([rig.status.FailingSince, rig.metric('notify.delivered')], [null, 7])
})

test('only the event that is refused is skipped, and none while the receiver refuses everything', async () => {
  for (const [refused, note] of [
    [/poison/, ['gap']],
    [/poison|"gap"/, []],
  ] as const) {
    const rig = await leader(CRITICAL)
    rig.respond = () => ({ status: 400, body: 'invalid_token' })
    for (const name of ['a', 'poison', 'b']) rig.set(name, { [name]: 'critical' })
    await rig.advance(600_000)
    assert.equal(rig.status.LastError, 'the receiver responded with status 400: invalid_token')
    rig.respond = ({ body }) => (refused.test(body) ? { status: 422, body: '{"error":"bad name"}' } : ACCEPTED)
    assert.deepEqual(await toldSoon(rig), ['a critical', ...note, 'b critical'])
    assert.deepEqual([rig.status.Skipped, rig.metric('notify.skipped')], [1, 1])
    assert.match(rig.status.LastSkipped!, /^event \d+\.1: .* 422: bad name$/)
  }
})

test('a batch that is too large is split, and DingTalk gets an output without its link', async () => {
  const [json, chat] = [await leader(CRITICAL), await leader({ ...CRITICAL, format: 'dingtalk' })]
  json.respond = ({ body }) => (body.length > 20_000 ? { status: 413 } : ACCEPTED)
  chat.respond = ({ body }) => (body.includes('://') ? { status: 200, body: '{"errcode":430101}' } : ACCEPTED)
  for (const rig of [json, chat]) {
    for (let n = 0; n < 200; n++)
      rig.set(`s${n}`, { [`c${n}`]: 'critical' }, { Output: 'Get "http://a.test/": refused' })
    await rig.advance(40_000)
    assert.equal(rig.metric('notify.delivered'), 200)
  }
  assert.deepEqual([new Set(json.told()).size, json.metric('notify.shortened')], [200, 0])
  assert.match(
    JSON.parse(chat.requests[1]!.body).text.content,
    /s0 on n1: critical - check c0: Get "\(link\)": refused/,
  )
})

test('chat messages keep within the limits of rate and size, and a check cannot mention anyone', async () => {
  const Output = `<!channel> <at user_id="all">x</at> @13800000000 [a](http://b) **c** &lt;\n\x1b[2J${'汉'.repeat(500)}`
  for (const format of ['slack', 'dingtalk', 'feishu'] as const) {
    const rig = await leader({ format, stableMs: 0 })
    const { requests } = rig
    for (let n = 0; n < 40; n++) {
      rig.set('web', Object.fromEntries(Array.from({ length: 16 }, (_, k) => [`<b>${n}-${k}`, 'critical'])), { Output })
      await rig.advance(500)
    }
    assert.ok(requests.length > 3 && requests.length <= (format === 'dingtalk' ? 5 : 20), `${requests.length}`)
    for (const { body } of requests) {
      assert.ok(Buffer.byteLength(body) < 20_000)
      assert.doesNotMatch(body, /[<>@[*]|\\u001b(?<!\\\\u001b)/)
    }
    assert.match(requests[3]!.body, /and \d+ more \(\d+ critical\)/)
  }
})

test('each format is signed as its receiver expects, and an error code in a 200 is a failure', async () => {
  const signed = async (format: Destination['format'], secret: string) => {
    const rig = await leader({ format, secret })
    assert.equal(await rig.notifier.test('ops'), '')
    const body = '{"errcode":310000,"errmsg":"bad token abcdef123","code":19021,"msg":"sign match fail"}'
    rig.respond = () => ({ status: 200, body })
    return { ...rig.requests[0]!, error: (await rig.notifier.test('ops'))! }
  }
  const json = await signed('json', 'whsec_c2VjcmV0')
  const { 'Webhook-Id': id, 'Webhook-Timestamp': seconds, 'Webhook-Signature': signature } = json.headers
  assert.equal(signature, `v1,${hmac('secret', `${id}.${seconds}.${json.body}`)}`)
  const dingtalk = await signed('dingtalk', 'SECret1')
  const query = new globalThis.URL(dingtalk.url).searchParams
  assert.deepEqual(
    [query.get('timestamp'), query.get('sign')],
    [`${seconds}000`, hmac('SECret1', `${seconds}000\nSECret1`)],
  )
  assert.equal(dingtalk.error, 'the receiver responded with error 310000: bad token hidden')
  const feishu = await signed('feishu', 'secret2')
  assert.deepEqual(
    [JSON.parse(feishu.body).timestamp, JSON.parse(feishu.body).sign],
    [seconds, hmac(`${seconds}\nsecret2`, '')],
  )
  assert.match(feishu.error, /19021/)
})

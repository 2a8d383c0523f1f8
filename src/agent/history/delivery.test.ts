/** Debouncing, retries, cursors and formats, with a journal in memory and a fake receiver. */
import assert from 'node:assert/strict'
import { createHmac } from 'node:crypto'
import { test } from 'node:test'
import type { OutboundRequest, OutboundResponse } from '../../host/host.ts'
import type { HistoryEvent } from '../../model/catalog/history.ts'
import type { Destination } from '../../model/catalog/notify.ts'
import { Delivery, sendSample } from './delivery.ts'
import { DAY_MS, health, instance, journalRig } from './journal.testing.ts'

const URL = 'https://user:hunter22@chat.test/hook/T0PSECRET?access_token=abcdef123'
const OPS: Destination = { name: 'ops', url: URL, format: 'json', filter: '', stableMs: 30_000, secret: '', ca: '' }
const hmac = (key: string | Buffer, text: string) => createHmac('sha256', key).update(text).digest('base64')

async function leader(fields: Partial<Destination> = {}) {
  const rig = journalRig()
  await rig.start()
  const state = { status: 200, body: '{"errcode":0,"code":0}', retryAfter: '', cursor: 0, saves: 0 }
  const requests: (OutboundRequest & { at: number; status: number })[] = []
  async function fetch(request: OutboundRequest): Promise<OutboundResponse> {
    const { status, body, retryAfter } = state
    requests.push({ ...request, at: rig.host.now(), status })
    if (status === 0) throw new Error(`Post "${request.url}": dial tcp: connection refused`)
    return { status, reason: '', contentType: '', headers: { 'retry-after': retryAfter }, body: Buffer.from(body) }
  }
  const host = { ...rig.host, fetch }
  const destination = { ...OPS, ...fields }
  const saveCursor = async (cursor: number) => void Object.assign(state, { cursor, saves: state.saves + 1 })
  const deps = { host, log: rig.log, journal: rig.journal, datacenter: 'dc1', destination, saveCursor }
  const elect = () => new Delivery({ ...deps, cursor: state.cursor }, state.cursor)
  const lineOf = ({ ServiceID, Node, Status, Type }: HistoryEvent) => `${ServiceID || Node} ${Status || Type}`
  /** The messages that were accepted since the last call. */
  const told = () =>
    requests
      .splice(0)
      .flatMap(({ body, status }) => (status === 200 ? [JSON.parse(body).Events.map(lineOf).join()] : []))
  return { rig, state, requests, told, elect, delivery: elect(), sample: () => sendSample(host, 'dc1', destination) }
}

test('only changes that last are reported, with their recoveries, and then nothing is written', async () => {
  const { rig, told, state } = await leader({ filter: 'Service == "web" and Status == "critical"' })
  rig.add(health('web', 'critical'), health('db', 'critical'))
  const drained = { ...health('web', 'critical', ''), CheckID: '_service_maintenance:drain:1' }
  rig.add({ ...drained, Type: 'drain-started' }, { ...drained, Type: 'maintenance-started' })
  await rig.advance(20_000)
  rig.add(health('web', 'passing'))
  await rig.advance(60_000)
  assert.deepEqual(told(), [])
  rig.add(health('web', 'critical'))
  await rig.advance(32_000)
  rig.add(health('web', 'passing'), health('db', 'passing'))
  rig.add({ ...drained, Type: 'check-removed', Status: '', Previous: 'critical' })
  await rig.advance(32_000)
  assert.deepEqual([told(), state.cursor], [['web critical', 'web passing'], rig.index])
  const { saves } = state
  rig.add()
  await rig.advance(DAY_MS)
  assert.equal(state.saves, saves)
})

test('a new leader repeats what may be undelivered, and does not cancel a recovery against its failure', async () => {
  const { rig, told, delivery, elect } = await leader()
  rig.add(health('slow', 'warning'))
  rig.add(health('web', 'critical'))
  await rig.advance(20_000)
  rig.add(health('slow', 'critical', 'warning'))
  await rig.advance(15_000)
  assert.deepEqual(told(), ['web critical'])
  rig.add(health('web', 'passing'))
  delivery.stop()
  elect()
  await rig.advance(60_000)
  assert.deepEqual(told(), ['web critical', 'slow critical', 'web passing'])
})

test('a node with 1,000 services is one message when it fails, and one when it is removed', async () => {
  const { rig, told } = await leader({ filter: 'ServiceName == "s999"' })
  const Services = Array.from({ length: 1000 }, (_, n) => `s${n}`)
  rig.add({ Type: 'health', CheckID: 'serfHealth', Status: 'critical', Previous: 'passing', Services })
  await rig.advance(60_000)
  const removals = Services.map(
    (name) => ({ Type: 'instance-deregistered', ...instance(name), WithNode: true }) as const,
  )
  rig.add(...removals, { Type: 'node-deregistered', Services })
  await rig.advance(60_000)
  assert.deepEqual(told(), ['n1 critical', 'n1 node-deregistered'])
})

test('a flapping check is reported once, holds back no cursor, and its last status follows', async () => {
  const { rig, told, state } = await leader()
  for (let n = 0; n < 200; n++) {
    rig.add(health('web', n % 2 === 0 ? 'critical' : 'passing'))
    await rig.advance(10_000)
  }
  assert.ok(state.cursor > rig.index - 10)
  await rig.advance(60_000)
  assert.deepEqual(told(), ['web critical', 'web passing'])
})

test('a receiver that fails gets everything later, and its credentials are never shown', async () => {
  const { rig, told, state, delivery, requests } = await leader({ stableMs: 0 })
  for (const status of [0, 500, 302]) {
    Object.assign(state, { status, body: `Cannot POST ${URL}` })
    rig.add(instance(`s${status}`))
    await rig.advance(600_000)
    assert.match(delivery.status().LastError, status ? new RegExp(`${status}`) : /"https:\/\/chat.test": dial/)
    assert.doesNotMatch(delivery.status().LastError, /hunter22|T0PSECRET|abcdef123/)
  }
  assert.ok(requests.length < 40 && requests.every(({ manualRedirect }) => manualRedirect))
  Object.assign(state, { status: 429, retryAfter: '300' })
  await rig.advance(61_000)
  assert.deepEqual([told(), state.cursor], [[], 0])
  state.status = 200
  await rig.advance(200_000)
  assert.deepEqual(told(), [], 'as the receiver has asked')
  await rig.advance(110_000)
  assert.deepEqual(
    [told(), delivery.status().FailingSince],
    [['s0 instance-registered,s500 instance-registered,s302 instance-registered'], null],
  )
})

test('chat messages keep within the limits of rate and size, and a check cannot mention anyone', async () => {
  const Output = `<!channel> <at user_id="all">x</at> @13800000000 [a](http://b) **c** &lt;\n\x1b[2J${'汉'.repeat(500)}`
  for (const format of ['slack', 'dingtalk', 'feishu'] as const) {
    const { rig, requests } = await leader({ format, stableMs: 0 })
    for (let n = 0; n < 120; n++) {
      rig.add(...Array.from({ length: 20 }, (_, k) => ({ ...health(`<b>${n}-${k}`, 'critical'), Output })))
      await rig.advance(500)
    }
    assert.ok(requests.length > 5 && requests.length <= (format === 'dingtalk' ? 16 : 60), `${requests.length}`)
    for (const { body } of requests) {
      assert.ok(Buffer.byteLength(body) < 20_000)
      assert.doesNotMatch(body, /[<>@[*]|\\u001b(?<!\\\\u001b)/)
    }
    assert.match(requests[3]!.body, /and \d+ more \(\d+ critical\)/)
  }
})

test('each format is signed as its receiver expects, and an error code in a 200 is a failure', async () => {
  const signed = async (format: Destination['format'], secret: string) => {
    const { sample, requests, state } = await leader({ format, secret })
    assert.equal(await sample(), '')
    state.body = '{"errcode":310000,"errmsg":"bad token abcdef123","code":19021,"msg":"sign match fail"}'
    return { ...requests[0]!, error: await sample() }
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

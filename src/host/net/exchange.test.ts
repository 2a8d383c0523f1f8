/** DNS exchanges over UDP and TCP. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { FLAG, type Message, RCODE, TYPE } from '../../core/dns/message.ts'
import { encodeMessage } from '../../wire/dns/dns.ts'
import { exchangeMessage } from './exchange.ts'
import { listenMessages } from './net.ts'
import { listenUdp } from './udp.ts'

const ASKED = { name: 'web.example.', type: TYPE.A, class: 1 }
const SECTIONS = { questions: [ASKED], answers: [], authority: [], additional: [] }
const message = (more: Partial<Message>) =>
  new Uint8Array(encodeMessage({ id: 9, flags: FLAG.response, ...SECTIONS, ...more }))
const QUESTION = message({ flags: 0 })
const ANSWER = message({ questions: [{ ...ASKED, name: 'WEB.example.' }] })
const UNRELATED = [
  message({ id: 8 }),
  QUESTION,
  message({ questions: [{ ...ASKED, name: 'db.example.' }] }),
  message({ questions: [{ ...ASKED, type: TYPE.AAAA }] }),
  message({ questions: [{ ...ASKED, class: 3 }] }),
  message({ questions: [ASKED, ASKED] }),
  message({ questions: [], answers: [{ type: 'A', name: ASKED.name, ttl: 1, address: 1 }] }),
  message({ questions: [], flags: FLAG.response | RCODE.nameError }),
]
const LOOPBACK = { host: '127.0.0.1', port: 0 }
const LONG_MS = 60_000

suite('exchange', () => {
  test('UDP: accepts the answer with a matching ID and question, and ignores others', async (t) => {
    const server = await listenUdp(LOOPBACK, (bytes, from, port) => {
      assert.deepEqual(new Uint8Array(bytes), QUESTION)
      for (const other of UNRELATED) port.send(other, from)
      port.send(ANSWER, from)
    })
    t.after(() => server.close())
    assert.deepEqual(new Uint8Array(await exchangeMessage('udp', server.address, QUESTION, LONG_MS)), ANSWER)
  })

  test('a failure or a truncation needs no question', async (t) => {
    for (const flag of [RCODE.refused, FLAG.truncated]) {
      const answer = message({ questions: [], flags: FLAG.response | flag })
      const server = await listenUdp(LOOPBACK, (_, from, port) => port.send(answer, from))
      t.after(() => server.close())
      assert.deepEqual(new Uint8Array(await exchangeMessage('udp', server.address, QUESTION, LONG_MS)), answer)
    }
  })

  test('TCP: returns the answer without its length prefix', async () => {
    const server = await listenMessages(LOOPBACK, () => ANSWER)
    assert.deepEqual(new Uint8Array(await exchangeMessage('tcp', server.address, QUESTION, LONG_MS)), ANSWER)
    await server.close()
  })

  test('times out if the server does not answer', async () => {
    const server = await listenUdp(LOOPBACK, () => {})
    await assert.rejects(exchangeMessage('udp', server.address, QUESTION, 1), { code: 'ETIMEDOUT' })
    await server.close()
  })

  test('fails immediately on a closed port', async () => {
    const [udp, tcp] = [await listenUdp(LOOPBACK, () => {}), await listenMessages(LOOPBACK, () => undefined)]
    await Promise.all([udp.close(), tcp.close()])
    await assert.rejects(exchangeMessage('udp', udp.address, QUESTION, LONG_MS), { code: 'ECONNREFUSED' })
    await assert.rejects(exchangeMessage('tcp', tcp.address, QUESTION, LONG_MS), { code: 'ECONNREFUSED' })
  })
})

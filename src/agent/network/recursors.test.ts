/** Selection of recursors, and which response is used. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { silentLog } from '../../base/logging/log.ts'
import { seededRandom } from '../../base/random.ts'
import { FLAG, type Message, RCODE } from '../../core/dns/message.ts'
import type { Address } from '../../host/host.ts'
import { decodeMessage, encodeMessage } from '../../wire/dns/dns.ts'
import { makeRecursors, recursorAddress } from './recursors.ts'

const QUESTION: Message = {
  id: 7,
  flags: FLAG.recursionDesired,
  questions: [{ name: 'example.com.', type: 1, class: 1 }],
  answers: [],
  authority: [],
  additional: [],
}

/** @param answers by recursor address: a response code, raw bytes, or an error */
async function forward(
  servers: string[],
  answers: Record<string, number | Uint8Array | Error>,
  recursorStrategy: 'sequential' | 'random' = 'sequential',
) {
  const queried: string[] = []
  const recursors = makeRecursors({
    random: seededRandom(1),
    log: silentLog,
    exchange: async (network, { host, port }: Address, _message, timeoutMs) => {
      queried.push(`${network} ${host} ${port} ${timeoutMs}`)
      const answer = answers[host]!
      if (answer instanceof Error) throw answer
      if (typeof answer !== 'number') return answer
      return encodeMessage({ ...QUESTION, flags: FLAG.response | answer })
    },
  })
  await recursors.configure({ recursors: servers, recursorTimeout: 250, recursorStrategy })
  return { queried, answer: await recursors.forward(encodeMessage(QUESTION), 'udp') }
}

suite('recursors', () => {
  test('the random strategy shuffles the order', async () => {
    const servers = ['10.0.0.1', '10.0.0.2', '10.0.0.3', '10.0.0.4']
    const none = new Error('no answer')
    const { queried } = await forward(servers, Object.fromEntries(servers.map((server) => [server, none])), 'random')
    const order = queried.map((line) => line.split(' ')[1])
    assert.deepEqual([...order].sort(), servers)
    assert.notDeepEqual(order, servers)
  })

  test('the first NOERROR or NXDOMAIN response is used', async () => {
    for (const rcode of [0, RCODE.nameError]) {
      const { queried, answer } = await forward(['10.0.0.1', '10.0.0.2:5353'], { '10.0.0.1': rcode })
      assert.deepEqual(queried, ['udp 10.0.0.1 53 250'])
      assert.equal(answer?.[3], rcode)
    }
  })

  test('tries the next recursor after SERVFAIL, REFUSED, a network error or a malformed response', async () => {
    for (const bad of [RCODE.serverFailure, RCODE.refused, new Error('gone'), Uint8Array.of(0, 7, 1)]) {
      const { queried, answer } = await forward(['10.0.0.1', '[::1]:5353'], { '10.0.0.1': bad, '::1': 0 })
      assert.deepEqual(queried, ['udp 10.0.0.1 53 250', 'udp ::1 5353 250'])
      assert.notEqual(answer, undefined)
      assert.equal((await forward(['10.0.0.1'], { '10.0.0.1': bad })).answer, undefined)
    }
  })

  test('a truncated response is passed on in valid form, wherever its records end', async () => {
    const flags = FLAG.response | FLAG.truncated
    const answers = [1, 2].map((address) => ({ type: 'A' as const, name: 'example.com.', ttl: 1, address }))
    const whole = encodeMessage({ ...QUESTION, flags, answers })
    const lengths = [...whole.keys(), whole.length].filter((at) => at === 12 || at >= encodeMessage(QUESTION).length)
    for (const length of lengths) {
      const { answer } = await forward(['10.0.0.1'], { '10.0.0.1': whole.subarray(0, length) })
      assert.ok(answer, `${length} bytes`)
      assert.deepEqual({ ...decodeMessage(answer), answers: [] }, { ...QUESTION, flags }, `${length} bytes`)
      if (length === whole.length) assert.deepEqual(answer, whole)
    }
  })

  test('parses addresses like Consul', async () => {
    const lookup = async (name: string) => {
      if (name === 'none') throw new Error('ENOTFOUND')
      return name === 'six' ? ['::5'] : ['::5', '10.0.0.5']
    }
    for (const [text, host, port] of [
      ['1.2.3.4', '1.2.3.4', 53],
      ['1.2.3.4:54', '1.2.3.4', 54],
      ['::1', '::1', 53],
      ['[::1]:54', '::1', 54],
      ['[::1]', '::1', 53],
      ['ns.example:54', '10.0.0.5', 54],
      ['six', '::5', 53],
    ] as const) {
      assert.deepEqual(await recursorAddress(text, lookup), { host, port })
    }
    for (const [text, reason] of [
      ['1.2.3.4:x', 'address tcp/x: unknown port'],
      ['1.2.3.4:99999', 'address 99999: invalid port'],
      ['a:b:c::x', 'address a:b:c::x: too many colons in address'],
      ['[::1', "address [::1: missing ']' in address"],
      ['[::1]x', 'address [::1]x: missing port in address'],
      ['none', 'lookup none: no such host'],
    ] as const) {
      await assert.rejects(recursorAddress(text, lookup), { message: `Invalid recursor address: ${reason}` })
    }
  })
})

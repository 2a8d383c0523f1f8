/** What of EDNS passes between a client and a recursor. The messages are built and read with a third-party codec. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import dnsPacket, { type Answer, type OptAnswer } from 'dns-packet'
import { silentLog } from '../../base/logging/log.ts'
import { seededRandom } from '../../base/random.ts'
import { RCODE } from '../../core/dns/message.ts'
import { makeRecursors } from './recursors.ts'

const [NSID, SUBNET, COOKIE, KEEPALIVE, PADDING, EXTENDED_ERROR, PRIVATE] = [3, 8, 10, 11, 12, 15, 65001]
const DATA: Record<number, number[]> = { [SUBNET]: [0, 1, 8, 0, 10], [EXTENDED_ERROR]: [0, 6], [KEEPALIVE]: [0, 9] }
const ALL = [NSID, SUBNET, COOKIE, KEEPALIVE, PADDING, EXTENDED_ERROR, PRIVATE]
const END_TO_END = [SUBNET, EXTENDED_ERROR, PRIVATE]

function opt(codes: number[], more: object = {}): Answer {
  const options = codes.map((code) => ({ code, data: Buffer.from(DATA[code] ?? [1, 2, 3, 4, 5, 6, 7, 8]) }))
  return { type: 'OPT', name: '.', udpPayloadSize: 1232, flags: dnsPacket.DNSSEC_OK, options, ...more } as OptAnswer
}

const questions = [{ type: 'A', name: 'example.com' } as const]
const glue: Answer = { type: 'A', name: 'ns.example.com', data: '192.0.2.53' }
const query = (...additionals: Answer[]) => dnsPacket.encode({ type: 'query', id: 7, questions, additionals })
const response = (rcode: number, ...additionals: Answer[]) =>
  dnsPacket.encode({ type: 'response', id: 7, flags: rcode, questions, additionals })

/** @param responses to the successive queries, of two recursors */
async function forward(message: Buffer, ...responses: Buffer[]) {
  const sent: { to: string; bytes: Buffer }[] = []
  const recursors = makeRecursors({
    random: seededRandom(1),
    log: silentLog,
    exchange: async (_network, { host }, bytes) => responses[sent.push({ to: host, bytes: Buffer.from(bytes) }) - 1]!,
  })
  await recursors.configure({ recursors: ['10.0.0.1', '10.0.0.2'], recursorTimeout: 1, recursorStrategy: 'sequential' })
  const answer = await recursors.forward(message, 'udp')
  return { sent, answer: answer && Buffer.from(answer) }
}

test('the options of one hop are removed in both directions, and all else passes', async () => {
  const { sent, answer } = await forward(query(opt(ALL)), response(0, glue, opt(ALL)))
  assert.deepEqual(sent, [{ to: '10.0.0.1', bytes: query(opt(END_TO_END)) }])
  assert.deepEqual(answer, response(0, glue, opt(END_TO_END)))
})

test('an OPT record in front of other records is moved to the end', async () => {
  const { answer } = await forward(query(opt([])), response(0, opt([COOKIE]), glue))
  assert.deepEqual(dnsPacket.decode(answer!), dnsPacket.decode(response(0, glue, opt([]))))
})

test('a signed message is not changed', async () => {
  const signature = { type: 'UNKNOWN_250', name: 'key', data: Buffer.alloc(20) } as unknown as Answer
  const [asked, answered] = [query(opt([COOKIE]), signature), response(0, opt([COOKIE]), signature)]
  const { sent, answer } = await forward(asked, answered)
  assert.deepEqual([sent[0]!.bytes, answer], [asked, answered])
})

test('a response has an OPT record exactly if its query has one', async () => {
  assert.deepEqual((await forward(query(), response(0, glue, opt([])))).answer, response(0, glue))
  assert.deepEqual((await forward(query(opt([])), response(0, glue))).answer, response(0, glue, opt([], { flags: 0 })))
})

test('a response that is cut off after a record stays well-formed', async () => {
  const head = { type: 'response', id: 7, flags: dnsPacket.TRUNCATED_RESPONSE, questions } as const
  const one = dnsPacket.encode({ ...head, answers: [glue] })
  const cut = dnsPacket.encode({ ...head, answers: [glue, glue], additionals: [opt([])] }).subarray(0, one.length)
  const { answer } = await forward(query(opt([])), cut)
  assert.deepEqual(answer, dnsPacket.encode({ ...head, answers: [glue], additionals: [opt([], { flags: 0 })] }))
})

test('an extended response code is a failure, whatever its lower bits are', async () => {
  for (const lower of [RCODE.success, RCODE.nameError, 7]) {
    const good = response(0, glue, opt([]))
    const { sent, answer } = await forward(query(opt([])), response(lower, opt([], { extendedRcode: 1 })), good)
    assert.deepEqual([sent.length, answer], [2, good])
  }
})

test('a recursor without EDNS is asked again without it', async () => {
  const { sent, answer } = await forward(query(opt([])), response(RCODE.formatError), response(0, glue))
  assert.deepEqual(sent[1], { to: '10.0.0.1', bytes: query() })
  assert.deepEqual(answer, response(0, glue, opt([], { flags: 0 })))
  const malformed = response(RCODE.formatError, opt([]))
  assert.equal((await forward(query(opt([])), malformed, malformed)).sent[1]!.to, '10.0.0.2')
})

test("if all recursors fail, the client gets a failure's extended error", async () => {
  const bogus = response(RCODE.serverFailure, opt([COOKIE, EXTENDED_ERROR]))
  const { answer } = await forward(query(opt([])), bogus, response(RCODE.refused, opt([])))
  assert.deepEqual(answer, response(RCODE.serverFailure, opt([EXTENDED_ERROR])))
})

import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import fc from '../../../test/support/fast-check.ts'
import { type Message, type Resource, TYPE } from './message.ts'
import { trimTcp, trimUdp } from './trim.ts'

/** Approximates the uncompressed size without the codec. */
function measure(message: Message): number {
  let bytes = 12
  for (const { name } of message.questions) bytes += name.length + 5
  for (const record of [...message.answers, ...message.additional]) {
    const data = record.type === 'SRV' ? 7 + record.target.length : record.type === 'AAAA' ? 16 : 4
    bytes += record.name.length + 11 + data
  }
  return bytes
}

const question = (type: number) => ({ name: 'web.service.consul.', type, class: 1 })
const addresses = (count: number): Message => ({
  id: 0,
  flags: 0,
  questions: [question(TYPE.A)],
  answers: Array.from({ length: count }, (_, i) => ({ type: 'A', name: 'web.service.consul.', ttl: 0, address: i })),
  authority: [],
  additional: [],
})

function services(count: number): Message {
  const answers: Resource[] = []
  const additional: Resource[] = []
  for (let i = 0; i < count; i++) {
    const target = `n${i}.node.dc1.consul.`
    answers.push({ type: 'SRV', name: 'web.service.consul.', ttl: 0, priority: 1, weight: 1, port: i, target })
    additional.push(
      { type: 'A', name: target, ttl: 0, address: i },
      { type: 'TXT', name: target, ttl: 0, texts: ['x'] },
    )
  }
  return { id: 0, flags: 0, questions: [question(TYPE.SRV)], answers, authority: [], additional }
}

/** Sizes above 512 bytes imply EDNS. */
const udp = (message: Message, size: number, udpAnswerLimit = 3) =>
  trimUdp(message, { size, udpAnswerLimit, ednsBytes: size > 512 ? 11 : 0, compress: true }, measure)
const TCP = { ednsBytes: 0, compress: true }

const targets = (message: Message) => message.answers.map((answer) => (answer.type === 'SRV' ? answer.target : ''))

suite('response trimming', () => {
  test('at 512 bytes the answer count is limited by the setting and by a fixed maximum', () => {
    for (const [count, limit, left] of [
      [5, 3, 3],
      [3, 3, 3],
      [20, 9, 8],
      [2, 0, 1],
    ] as const) {
      const message = addresses(count)
      assert.equal(udp(message, 512, limit), left < count ? 'fewer' : 'whole')
      assert.equal(message.answers.length, left)
    }
  })

  test('above 512 bytes only the size is limited', () => {
    const message = addresses(5)
    assert.equal(udp(message, 523), 'whole')
    assert.equal(message.answers.length, 5)
  })

  test('keeps as many answers as fit, for any size', async () => {
    await fc.assert(
      fc.property(fc.integer({ min: 2, max: 80 }), fc.integer({ min: 513, max: 3000 }), (count, size) => {
        const message = addresses(count)
        const fewer = udp(message, size) === 'fewer'
        assert.ok(measure(message) <= size - 11)
        assert.equal(fewer, message.answers.length < count)
        if (fewer) assert.ok(measure(addresses(message.answers.length + 1)) > size - 11)
      }),
    )
  })

  test('trimming SRV records keeps only the first additional record of each remaining target', () => {
    const message = services(20)
    udp(message, 1232)
    assert.ok(message.answers.length > 3 && message.answers.length < 20)
    assert.deepEqual(
      message.additional.map(({ name, type }) => `${type} ${name}`),
      targets(message).map((target) => `A ${target}`),
    )
  })

  test('surplus additional records are dropped before answers', () => {
    const message = services(20)
    const size = measure(message) - 20 * 20
    udp(message, size)
    assert.equal(message.answers.length, 20)
    assert.equal(message.additional.length, 20)
  })

  test('follows CNAMEs in the additional section', () => {
    const message = services(4)
    message.additional = [
      { type: 'CNAME', name: 'N0.node.dc1.consul.', ttl: 0, target: 'b.' },
      { type: 'CNAME', name: 'b.', ttl: 0, target: 'n0.node.dc1.consul.' },
      { type: 'A', name: 'n1.node.dc1.consul.', ttl: 0, address: 1 },
    ]
    udp(message, 512, 2)
    assert.deepEqual(
      message.additional.map(({ name }) => name),
      ['N0.node.dc1.consul.', 'b.', 'n1.node.dc1.consul.'],
    )
  })

  test('a single oversized answer is dropped and the response is truncated', () => {
    const message = addresses(1)
    message.answers[0]!.name = `${'x'.repeat(600)}.`
    assert.equal(udp(message, 512), 'cut')
    assert.equal(message.answers.length, 0)
  })

  test('additional records are dropped before the only answer', () => {
    const message = services(1)
    message.additional = Array.from({ length: 40 }, (_, i) => ({
      type: 'AAAA',
      name: `n${i}.`,
      ttl: 0,
      address: new Uint8Array(16),
    }))
    assert.equal(udp(message, 512), 'whole')
    assert.equal(message.answers.length, 1)
    assert.ok(message.additional.length > 5 && measure(message) <= 512)
  })

  test('CNAMEs do not count against the limit, and truncate the response if their targets do not fit', () => {
    const chain = (length: number): Message => {
      const message = addresses(5)
      const aliases = Array.from({ length: 3 }, (_, i): Resource => {
        return { type: 'CNAME', name: `${i}${'x'.repeat(length)}.`, ttl: 0, target: `${i + 1}${'x'.repeat(length)}.` }
      })
      return { ...message, answers: [...aliases, ...message.answers] }
    }
    const short = chain(1)
    assert.equal(udp(short, 512), 'fewer')
    assert.deepEqual(
      short.answers.map(({ type }) => type),
      ['CNAME', 'CNAME', 'CNAME', 'A', 'A', 'A'],
    )
    assert.equal(udp(chain(150), 512), 'cut')
  })

  test('over TCP the count is limited, then the size', () => {
    const many = addresses(5000)
    trimTcp(many, TCP, (message) => 12 + message.answers.length)
    assert.equal(many.answers.length, 4096)
    const long = services(2000)
    assert.equal(trimTcp(long, TCP, measure), 'fewer')
    assert.ok(long.answers.length < 1024 && measure(long) <= 65523)
    assert.equal(long.additional.length, long.answers.length)
  })

  test('over TCP the loss of additional records alone is reported too', () => {
    const message = services(3)
    message.additional = message.additional.flatMap((record) => Array(1000).fill(record))
    assert.equal(trimTcp(message, TCP, measure), 'fewer')
    assert.deepEqual([message.answers.length, message.additional.length], [3, 3])
  })

  test('handles an infinite measured size', () => {
    const message = services(1000)
    trimTcp(message, TCP, (trial) =>
      trial.answers.length > 10 ? Number.POSITIVE_INFINITY : trial.answers.length * 7000,
    )
    assert.equal(message.answers.length, 9)
  })
})

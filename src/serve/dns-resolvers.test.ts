/** What resolvers and load balancers need from responses: size limits and correct cache scope. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { ednsBytes, FLAG, type Message, RCODE, type Resource, TYPE } from '../core/dns/message.ts'
import { DEFAULT_ZONE } from '../core/dns/resolve.ts'
import type { Reply } from '../model/rpc.ts'
import { decodeMessage, encodeMessage } from '../wire/dns/dns.ts'
import { makeDns } from './dns.ts'
import { type FakeBackend, fakeBackend, fakeCatalog } from './dns-catalog.testing.ts'
import { parseQuestion } from './dns-questions.testing.ts'

const MANY = 200
const CATALOG = fakeCatalog([
  ...Array.from({ length: MANY }, (_, i) => ({
    Node: `node-${i}`,
    Address: `10.1.0.${i}`,
    NodeMeta: { rack: `r${i}` },
    Service: { Service: 'many', Port: 80, ...(i % 2 === 0 ? {} : { Address: `10.2.0.${i}` }) },
  })),
  { Node: 'far', Address: '10.3.0.1', Service: { Service: 'far', Address: 'far.example' } },
])

/** A backend whose prepared queries all return the instances of `many`. */
function withQuery(): FakeBackend {
  const backend = fakeBackend(CATALOG)
  const { peek } = backend
  backend.peek = (method, args) => {
    if (method !== 'PreparedQuery.Execute') return peek(method, args)
    const found = peek('Health.ServiceNodes', { ServiceName: 'many' })
    const reply = { ...found, Service: 'many', Datacenter: 'dc1', DNS: { TTL: '' }, Failovers: 0 }
    return reply as unknown as Reply<typeof method>
  }
  return backend
}

async function query(line: string, dns = makeDns(withQuery(), { zone: DEFAULT_ZONE })): Promise<Message> {
  const { bytes, network } = parseQuestion(line)
  const reply = await dns[network](bytes)
  assert.ok(reply !== undefined)
  return decodeMessage(reply)
}

suite('dns answers for resolvers', () => {
  test('prepared query answers are scoped to the client subnet, and others are global', async () => {
    const scope = async (line: string) => {
      const { sourceNetmask, scopeNetmask } = (await query(line)).edns!.subnet!
      return `/${sourceNetmask}/${scopeNetmask}`
    }
    assert.equal(await scope('geo.query.consul. A edns=1232 ecs=203.0.113.0/24'), '/24/24')
    assert.equal(await scope('_geo._tcp.query.consul. SRV edns=1232 ecs=203.0.113.0/24'), '/24/24')
    assert.equal(await scope('geo.query.consul. A tcp edns=1232 ecs=2001:db8::/56'), '/56/56')
    assert.equal(await scope('many.service.consul. A edns=1232 ecs=203.0.113.0/24'), '/24/0')
    assert.equal(await scope('far.node.consul. A edns=1232 ecs=203.0.113.0/24'), '/24/0')
    assert.equal(await scope('none.service.consul. A edns=1232 ecs=203.0.113.0/24'), '/24/0')
  })

  test("every UDP response fits the client's size, and sets TC if answers were dropped", () => {
    for (const compress of [true, false]) {
      const dns = makeDns(withQuery(), { zone: { ...DEFAULT_ZONE, compress, enableTruncate: true } })
      for (const name of ['many.service.consul.', 'geo.query.consul.', 'far.service.consul.', 'node-1.node.consul.']) {
        for (const rest of ['A', 'SRV', 'ANY', 'SRV ecs=203.0.113.0/24', 'A ecs=2001:db8::/56']) {
          for (let size = 512; size <= 4096; size += size < 1400 ? 56 : 211) {
            const line = `${name} ${rest} edns=${size}`
            const bytes = dns.udp(parseQuestion(line).bytes)
            assert.ok(bytes instanceof Uint8Array && bytes.length <= size, line)
            const { flags, answers } = decodeMessage(bytes)
            const isMore = !name.startsWith('far') && !name.startsWith('node') && answers.length < MANY
            assert.equal((flags & FLAG.truncated) !== 0, isMore, line)
            assert.ok(answers.length > 0 || name.startsWith('node'), line)
          }
        }
      }
    }
  })

  test('returns as many answers as fit', async () => {
    const { answers, edns } = await query('many.service.consul. A edns=1232')
    // A compressed address takes 16 bytes.
    const space = 1232 - ednsBytes(edns) - 12 - 'many.service.consul.'.length - 1 - 4
    assert.equal(answers.length, Math.floor(space / 16))
  })

  /** A recursor that returns `records`, truncated over UDP if they exceed `limit`. */
  function recursor(records: Resource[], limit: number) {
    const asked: string[] = []
    const forward = async (bytes: Uint8Array, network: string) => {
      const question = decodeMessage(bytes)
      asked.push(`${network} ${question.questions[0]!.type}`)
      const full = encodeMessage({ ...question, flags: FLAG.response, answers: records })
      if (network === 'tcp' || full.length <= limit) return full
      return encodeMessage({ ...question, flags: FLAG.response | FLAG.truncated, answers: records.slice(0, 1) })
    }
    return { asked, dns: makeDns(fakeBackend(CATALOG), { zone: { ...DEFAULT_ZONE, hasRecursors: true }, forward }) }
  }

  test('retries a truncated recursor response over TCP', async () => {
    const records = Array.from(
      { length: 40 },
      (_, i): Resource => ({ type: 'A', name: 'far.example.', ttl: 1, address: i }),
    )
    const { asked, dns } = recursor(records, 512)
    assert.equal((await query('far.service.consul. A edns=4096', dns)).answers.length, 1 + records.length)
    assert.deepEqual(asked, ['udp 1', 'tcp 1'])
  })

  test('falls back to AAAA for an external name without A records, but not after NXDOMAIN', async () => {
    const address = new Uint8Array(16).fill(1)
    const outside = (rcode: number) => {
      const asked: number[] = []
      const forward = async (bytes: Uint8Array) => {
        const question = decodeMessage(bytes)
        const [{ type } = { type: 0 }] = question.questions
        asked.push(type)
        const answers: Resource[] = type === TYPE.AAAA ? [{ type: 'AAAA', name: 'far.example.', ttl: 1, address }] : []
        return encodeMessage({ ...question, flags: FLAG.response | rcode, answers })
      }
      const zone = { ...DEFAULT_ZONE, hasRecursors: true }
      return { asked, dns: makeDns(fakeBackend(CATALOG), { zone, forward }) }
    }
    const there = outside(RCODE.success)
    const found = await query('far.service.consul. SRV', there.dns)
    assert.deepEqual([found.answers.length, found.additional.map(({ type }) => type)], [1, ['AAAA']])
    assert.deepEqual(there.asked, [TYPE.A, TYPE.AAAA])
    const nowhere = outside(RCODE.nameError)
    assert.deepEqual((await query('far.service.consul. SRV', nowhere.dns)).additional, [])
    assert.deepEqual(nowhere.asked, [TYPE.A])
  })

  test('returns all records of other types, or sets TC', async () => {
    const texts = (count: number) =>
      Array.from(
        { length: count },
        (_, i): Resource => ({ type: 'TXT', name: 'far.example.', ttl: 1, texts: [`t${i}`] }),
      )
    const short = await query('far.service.consul. TXT', recursor(texts(24), 4096).dns)
    assert.deepEqual([short.answers.length, short.flags & FLAG.truncated], [25, 0])
    const long = await query('far.service.consul. TXT', recursor(texts(60), 4096).dns)
    assert.notEqual(long.flags & FLAG.truncated, 0)
    const full = await query('far.service.consul. TXT tcp', recursor(texts(60), 4096).dns)
    assert.equal(full.answers.length, 61)
  })

  test('a TXT query gets no address records', async () => {
    const { answers, authority, flags } = await query('many.service.consul. TXT')
    assert.deepEqual([answers, flags & 0xf, authority.map(({ type }) => type)], [[], 0, ['SOA']])
  })

  test("a negative answer's SOA names the queried branch, for resolvers that forward only that zone", async () => {
    const owner = async (line: string) => (await query(line)).authority[0]?.name
    assert.equal(await owner('none.service.consul. A'), 'service.consul.')
    assert.equal(await owner('many.Service.Consul. AAAA'), 'service.consul.')
    assert.equal(await owner('x.node.dc1.consul. A'), 'node.dc1.consul.')
    assert.equal(await owner('nothing.consul. A'), 'consul.')
  })
})

/**
 * Compares our responses with those recorded from Consul for the same queries and catalog. dns-differences.testing.ts
 * explains each difference.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { suite, test } from 'node:test'
import { gunzipSync } from 'node:zlib'
import { DEFAULT_ZONE, makeServiceTtls, type Zone } from '../core/dns/resolve.ts'
import { describeAnswer } from '../wire/dns/describe.ts'
import { decodeHeader, decodeMessage } from '../wire/dns/dns.ts'
import { makeDns } from './dns.ts'
import { fakeBackend, fakeCatalog } from './dns-catalog.testing.ts'
import { DIFFERENCES, explain, withoutImprovements } from './dns-differences.testing.ts'
import { DNS_TESTDATA, readCatalog, readQuestions } from './dns-questions.testing.ts'

/** The recorded agent's own registration. */
const agentOf = (meta: Record<string, string>) => ({
  Node: 'x',
  Address: '127.0.0.1',
  TaggedAddresses: { lan: '127.0.0.1', lan_ipv4: '127.0.0.1', wan: '127.0.0.1', wan_ipv4: '127.0.0.1' },
  NodeMeta: { 'consul-network-segment': '', ...meta },
  Service: { Service: 'consul', Port: 23002 },
})

const AGENTS = { '1.8.7': agentOf({}), '1.16.4': agentOf({ 'consul-version': '1.16.4' }) }

function goldens(version: string, name: string): Map<string, Uint8Array | undefined> {
  const text = gunzipSync(readFileSync(new URL(`${version}/${name}.json.gz`, DNS_TESTDATA))).toString()
  const answers: Record<string, string | null> = JSON.parse(text)
  return new Map(
    Object.entries(answers).map(([line, answer]) => [
      line,
      answer === null ? undefined : Buffer.from(answer, 'base64'),
    ]),
  )
}

const CONFIGURATIONS: Record<string, Partial<Zone>> = {
  default: {},
  tuned: {
    altDomain: 'alt.example.',
    nodeTtlSeconds: 30,
    serviceTtls: makeServiceTtls({ web: 10, 'so*': 20, '*': 5, 'sol*': 21 }),
    onlyPassing: true,
    enableTruncate: true,
    aRecordLimit: 2,
    udpAnswerLimit: 5,
    nodeMetaTxt: false,
    soa: { refresh: 1, retry: 2, expire: 3, minimum: 4 },
  },
  // The alternative domain is a subdomain of the domain.
  uncompressed: { altDomain: 'sub.consul.', compress: false, enableTruncate: true, udpAnswerLimit: 20 },
  // None of the recursors responds.
  recursors: { hasRecursors: true, enableTruncate: true, udpAnswerLimit: 0 },
  // The default configuration, with names added after 1.8.7.
  newer: {},
}

/** Number of answers. If it equals a limit, the records that remain were chosen at random. */
function countAnswers(bytes: Uint8Array | undefined): number {
  return bytes === undefined ? 0 : (decodeHeader(bytes)?.counts.answers ?? 0)
}

/** Compares bytes if order and serial cannot differ, and otherwise the length, which shows equal compression. */
function assertSameBytes(ours: Uint8Array | undefined, theirs: Uint8Array | undefined, line: string): void {
  assert.equal(ours?.length, theirs?.length, `length of ${line}`)
  if (ours === undefined || theirs === undefined) return
  const { answers, authority, additional } = decodeMessage(theirs)
  const records = [...answers, ...authority, ...additional]
  if (records.length > 1 || records.some(({ type }) => type === 'SOA')) return
  assert.deepEqual(Buffer.from(ours), Buffer.from(theirs), line)
}

suite("DNS responses match Consul's", () => {
  const explained = new Set<string>()
  for (const [version, agent] of Object.entries(AGENTS)) {
    for (const [name, settings] of Object.entries(CONFIGURATIONS)) {
      const isNewer = name === 'newer'
      if (isNewer && version === '1.8.7') continue
      test(`${version}, ${name}`, async () => {
        const theirs = goldens(version, name)
        const zone = { ...DEFAULT_ZONE, ...settings }
        const catalog = fakeCatalog([agent, ...readCatalog()])
        const atOnce = makeDns(fakeBackend(catalog, 'peek'), { zone })
        const later = makeDns(fakeBackend(catalog, 'call'), { zone })
        const questions = readQuestions(isNewer)
        assert.deepEqual(new Set(theirs.keys()), new Set(questions.map(({ line }) => line)))
        const different: object[] = []
        for (const { line, bytes, network, random: chance } of questions) {
          const golden = theirs.get(line)
          const random = chance || (zone.aRecordLimit > 0 && countAnswers(golden) === zone.aRecordLimit)
          const expected = describeAnswer(golden, random)
          const answer = await atOnce[network](bytes)
          const ours = describeAnswer(answer, random)
          assert.deepEqual(describeAnswer(await later[network](bytes), random), ours, `${line} later`)
          if (ours.join() === expected.join()) {
            if (!random) assertSameBytes(answer, golden, line)
            continue
          }
          const [comparable, rest] = withoutImprovements([ours, expected])
          if (comparable.join() === rest.join()) continue
          const reason = explain(line, { configuration: name, version })
          if (reason === undefined) different.push({ line, ours: comparable, expected })
          else explained.add(reason)
        }
        assert.deepEqual(different, [])
      })
    }
  }

  test('every documented difference still occurs', () => {
    assert.deepEqual([...explained].sort(), DIFFERENCES.map(({ why: reason }) => reason).sort())
  })
})

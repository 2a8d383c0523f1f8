/**
 * Compares chain verification with Go's crypto/x509 (oracle.go), or with its recorded verdicts where Go 1.26 is missing.
 * X509_SEED and X509_COUNT choose other random chains; X509_RECORD=1 records again after a change to the cases.
 */
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { seededRandom } from '../../../src/base/random.ts'
import { CertificateError, makeTrustStore } from '../../../src/host/x509/trust-store.ts'
import { build, DAY_MS, type Spec, toPem } from './build.ts'
import { ACCEPTED, type Case, LEAF, MIDDLE, REFUSED, ROOT, randomCase } from './cases.ts'

const NOW = Date.UTC(2026, 5, 1)
const SEED = Number(process.env.X509_SEED ?? 1)
const COUNT = Number(process.env.X509_COUNT ?? 1500)
const RECORDED = join(import.meta.dirname, 'recorded.json')
const HAS_GO = /^go1\.26\b/.test(spawnSync('go', ['env', 'GOVERSION'], { encoding: 'utf8' }).stdout ?? '')

/** Go lets such an address escape the excluded IPv4 ranges. */
const STRICTER = /IPv4-mapped address/

function built({ chain, anchors, usage = 'server', name }: Case) {
  // One signature per certificate: the same one in chain and anchors must be the same bytes.
  const made = new Map([...chain, ...anchors].map((spec) => [spec, build(spec, NOW)]))
  const bytes = (specs: Spec[]) => specs.map((spec) => made.get(spec)!)
  return { chain: bytes(chain), anchors: bytes(anchors), usage, name, now: NOW }
}

type Built = ReturnType<typeof built>

function ourVerdict({ chain, anchors, ...options }: Built, store = makeTrustStore([toPem(anchors)])): string {
  try {
    store.verify(chain, options)
    return 'ok'
  } catch (error) {
    if (error instanceof CertificateError) return error.message
    throw error
  }
}

function goVerdicts(requests: Built[]): string[] {
  const base64 = (list: Buffer[]) => list.map((each) => each.toString('base64'))
  const input = JSON.stringify(requests.map((r) => ({ ...r, chain: base64(r.chain), anchors: base64(r.anchors) })))
  const options = { input, cwd: import.meta.dirname, encoding: 'utf8', maxBuffer: 2 ** 28 } as const
  const lines = execFileSync('go', ['run', 'oracle.go'], options).trimEnd().split('\n')
  return lines.map((line) => JSON.parse(line) as string)
}

/** Both sides' verdicts on each case. */
function compare(group: string, cases: Case[]): { ours: string; go: string; shown: string }[] {
  const requests = cases.map(built)
  const recorded = JSON.parse(readFileSync(RECORDED, 'utf8')) as Record<string, { digest: string; accepted: string }>
  const digest = createHash('sha256').update(JSON.stringify(cases)).digest('hex')
  const live = HAS_GO ? goVerdicts(requests) : undefined
  if (live !== undefined && process.env.X509_RECORD) {
    recorded[group] = { digest, accepted: live.map((verdict) => Number(verdict === 'ok')).join('') }
    writeFileSync(RECORDED, `${JSON.stringify(recorded, null, 2)}\n`)
  }
  if (live === undefined || !(process.env.X509_SEED || process.env.X509_COUNT)) {
    assert.equal(recorded[group]?.digest, digest, 'no verdicts are recorded for these cases: run with X509_RECORD=1')
  }
  const go = live ?? [...recorded[group]!.accepted].map((bit) => (bit === '1' ? 'ok' : 'refused'))
  return requests.map((request, at) => {
    const ours = ourVerdict(request)
    return { ours, go: go[at]!, shown: `ours: ${ours}\nGo: ${go[at]}\n${JSON.stringify(cases[at])}` }
  })
}

function randomCases(mutate: boolean): Case[] {
  const random = seededRandom(SEED).float
  return Array.from({ length: COUNT }, () => randomCase(random, mutate))
}

test('named chains have the expected verdict, here and in Go', () => {
  const expected = [...Object.values(ACCEPTED).map((each): [Case, RegExp] => [each, /^ok$/]), ...Object.values(REFUSED)]
  const verdicts = compare(
    'named',
    expected.map(([each]) => each),
  )
  for (const [at, { ours, go, shown }] of verdicts.entries()) {
    assert.match(ours, expected[at]![1], shown)
    assert.equal(ours === 'ok', go === 'ok', shown)
  }
})

test('random chains have the same verdict as in Go', (t) => {
  const verdicts = compare('random', randomCases(false))
  const different = verdicts.filter(({ ours, go }) => (ours === 'ok') !== (go === 'ok') && !STRICTER.test(ours))
  assert.equal(
    different.length,
    0,
    different
      .slice(0, 5)
      .map(({ shown }) => shown)
      .join('\n\n'),
  )
  const accepted = verdicts.filter(({ ours }) => ours === 'ok').length
  t.diagnostic(`${accepted} of ${COUNT} accepted`)
  assert.ok(accepted > COUNT / 4 && accepted < (COUNT * 3) / 4)
})

test('no correctly signed certificate with a corrupt byte is accepted that Go refuses', (t) => {
  const verdicts = compare('mutated', randomCases(true))
  const laxer = verdicts.filter(({ ours, go }) => ours === 'ok' && go !== 'ok')
  assert.equal(
    laxer.length,
    0,
    laxer
      .slice(0, 5)
      .map(({ shown }) => shown)
      .join('\n\n'),
  )
  t.diagnostic(`stricter than Go on ${verdicts.filter(({ ours, go }) => ours !== 'ok' && go === 'ok').length}`)
  assert.ok(verdicts.some(({ ours }) => ours === 'ok'))
})

test('a cached verdict is bound to usage, name, chain and the validity of each certificate', () => {
  const lasting = { days: [-1, 9] } as const
  const chain = [{ ...LEAF, ...lasting, usages: ['server'] as const }, MIDDLE]
  const request = built({ chain, anchors: [{ ...ROOT, ...lasting }] })
  const store = makeTrustStore([toPem(request.anchors)])
  const verdict = (changes: Partial<Built>) => {
    assert.equal(ourVerdict(request, store), 'ok')
    return ourVerdict({ ...request, ...changes }, store)
  }
  assert.equal(store.verify(request.chain, request)[0], store.verify(request.chain, request)[0], 'parsed once')
  assert.match(verdict({ usage: 'client' }), /incompatible key usage/)
  assert.match(verdict({ name: 'other' }), /not other$/)
  assert.match(verdict({ chain: request.chain.slice(0, 1) }), /unknown authority/)
  assert.match(verdict({ now: NOW + 2 * DAY_MS }), /has expired.*"middle"/)
})

test('path building is bounded', () => {
  const namesakes = (count: number, issuer: Spec) =>
    Array.from({ length: count }, (_, at): Spec => ({ ...MIDDLE, key: `ed25519 ${at}`, issuer }))
  const verdict = (others: Spec[]) => ourVerdict(built({ chain: [LEAF, ...others], anchors: [ROOT] }))
  // 40! orders of CAs that name each other, and 40 that each need a signature check.
  assert.match(verdict(namesakes(40, MIDDLE)), /limit reached/)
  assert.match(verdict(namesakes(40, { ...ROOT, key: 'ed25519 forger' })), /limit reached/)
  assert.match(verdict(namesakes(64, ROOT)), /more than 64 certificates/)
})

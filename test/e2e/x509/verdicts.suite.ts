/**
 * Compares chain verification with Go's crypto/x509: with its recorded verdicts in `npm test`, and with oracle.go in
 * test/interop/tls/x509-verdicts.test.ts. There,
 * X509_SEED and X509_COUNT choose other random chains; X509_RECORD=1 records again after a change to the cases.
 */

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { seededRandom } from '../../../src/base/random.ts'
import { CertificateError, makeTrustStore } from '../../../src/host/x509/trust-store.ts'
import { GO_OFFLINE } from '../../support/programs.ts'
import { build, type Spec, toPem } from './build.ts'
import { ACCEPTED, type Case, REJECTED, randomCase } from './cases.ts'

export const NOW = Date.UTC(2026, 5, 1)
const SEED = Number(process.env.X509_SEED ?? 1)
const COUNT = Number(process.env.X509_COUNT ?? 1500)
const RECORDED = join(import.meta.dirname, 'recorded.json')

/** Go does not apply excluded IPv4 ranges to such an address. */
const STRICTER = /IPv4-mapped address/
/**
 * Go 1.27 no longer parses a certificate with such an address, which Consul 1.16.4 accepts. The recording is therefore
 * made with Go 1.26, and judges these chains.
 */
const UNPARSED = /SAN iPAddress contains IPv4-mapped/

export function built({ chain, anchors, usage = 'server', name }: Case) {
  // Sign each certificate once, so that it has the same bytes in the chain and among the anchors.
  const signed = new Map([...chain, ...anchors].map((spec) => [spec, build(spec, NOW)]))
  const bytes = (specs: Spec[]) => specs.map((spec) => signed.get(spec)!)
  return { chain: bytes(chain), anchors: bytes(anchors), usage, name, now: NOW }
}

export type Built = ReturnType<typeof built>

export function ourVerdict({ chain, anchors, ...options }: Built, store = makeTrustStore([toPem(anchors)])): string {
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
  const options = {
    input,
    cwd: import.meta.dirname,
    env: { ...process.env, ...GO_OFFLINE },
    encoding: 'utf8',
    maxBuffer: 2 ** 28,
  } as const
  const lines = execFileSync('go', ['run', 'oracle.go'], options).trimEnd().split('\n')
  return lines.map((line) => JSON.parse(line) as string)
}

type Oracle = 'go' | 'recorded'

/** Both sides' verdicts on each case. */
function compare(group: string, cases: Case[], oracle: Oracle): { ours: string; go: string; shown: string }[] {
  const requests = cases.map(built)
  const recorded = JSON.parse(readFileSync(RECORDED, 'utf8')) as Record<string, { digest: string; accepted: string }>
  const digest = createHash('sha256').update(JSON.stringify(cases)).digest('hex')
  const live = oracle === 'go' ? goVerdicts(requests) : undefined
  if (live !== undefined && process.env.X509_RECORD) {
    assert.ok(!live.some((verdict) => UNPARSED.test(verdict)), 'record with Go 1.26')
    recorded[group] = { digest, accepted: live.map((verdict) => Number(verdict === 'ok')).join('') }
    writeFileSync(RECORDED, `${JSON.stringify(recorded, null, 2)}\n`)
  }
  if (live === undefined || !(process.env.X509_SEED || process.env.X509_COUNT)) {
    assert.equal(recorded[group]?.digest, digest, 'no verdicts are recorded for these cases: run with X509_RECORD=1')
  }
  const go = live ?? [...recorded[group]!.accepted].map((bit) => (bit === '1' ? 'ok' : 'refused'))
  return requests.map((request, at) => {
    const ours = ourVerdict(request)
    if (UNPARSED.test(go[at]!)) go[at] = ours
    return { ours, go: go[at]!, shown: `ours: ${ours}\nGo: ${go[at]}\n${JSON.stringify(cases[at])}` }
  })
}

function randomCases(mutate: boolean): Case[] {
  const random = seededRandom(SEED).float
  return Array.from({ length: COUNT }, () => randomCase(random, mutate))
}

export function verdictTests(oracle: Oracle): void {
  test('named chains have the expected verdict, here and in Go', () => {
    const expected = [
      ...Object.values(ACCEPTED).map((each): [Case, RegExp] => [each, /^ok$/]),
      ...Object.values(REJECTED),
    ]
    const verdicts = compare(
      'named',
      expected.map(([each]) => each),
      oracle,
    )
    for (const [at, { ours, go, shown }] of verdicts.entries()) {
      assert.match(ours, expected[at]![1], shown)
      assert.equal(ours === 'ok', go === 'ok', shown)
    }
  })

  test('random chains have the same verdict as in Go', (t) => {
    const verdicts = compare('random', randomCases(false), oracle)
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

  test('no correctly signed certificate with a corrupt byte is accepted if Go rejects it', (t) => {
    const verdicts = compare('mutated', randomCases(true), oracle)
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
}

/** Renewal of a client agent's certificate over simulated days, including a new bootstrap after it has expired. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { silentLog } from '../../base/log.ts'
import type { IssuedCert } from '../../model/connect-ca.ts'
import { timeOf } from '../../model/time.ts'
import { LIFE_MS, stage } from '../leaves.testing.ts'
import { followCertificate } from './follow.ts'
import type { Certified } from './introduce.ts'

/** Starts renewal with an initial certificate. */
async function setup() {
  const fixture = stage()
  const { host, leaves, cache, turn } = fixture
  const certificate = (signerId: string, ModifyIndex: number): IssuedCert => {
    const [notBefore, notAfter] = [host.now(), host.now() + LIFE_MS]
    const CertPEM = JSON.stringify({ signerId, notBefore, notAfter })
    return { CertPEM, ModifyIndex, ValidBefore: timeOf(notAfter) } as IssuedCert
  }
  const roots = { Index: 5, ActiveRootID: 'first' } as Certified['roots']
  const applied: Certified[] = []
  const bootstraps: number[] = []
  let token = 'first'
  let onTokenChange = () => {}
  const renewal = followCertificate({
    ...{ leaves, cache, host: { ...host, log: silentLog } },
    config: { datacenter: 'dc1', nodeName: 'n', automatic: { client: { names: [] } } } as never,
    tokens: { forAgent: () => token, onChange: (run) => (onTokenChange = run as () => void) },
    introduction: {
      async renewed(certified) {
        applied.push(certified)
      },
      async again(known) {
        assert.deepEqual(known, ['server:8300'])
        bootstraps.push(host.now())
        return { issued: certificate('first', 99), roots }
      },
    },
    first: { issued: certificate('first', 6), roots },
    servers: () => ['server:8300'],
  })
  await turn(0)
  return {
    ...{ ...fixture, renewal, applied, bootstraps },
    change(next: string) {
      token = next
      onTokenChange()
    },
  }
}

suite('a server-issued agent certificate', () => {
  test('is not requested again at startup, and is renewed before it expires', async () => {
    const { turn, applied, signed, renewal } = await setup()
    await turn(0.59 * LIFE_MS)
    assert.deepEqual([applied.length, signed.length], [0, 0])
    await turn(0.32 * LIFE_MS)
    assert.equal(applied.length, 1)
    assert.deepEqual(signed, ['spiffe://x.consul/agent/client/dc/dc1/id/n'])
    renewal.stop()
  })

  test('is renewed soon after a root rotation, and the new roots are applied too', async () => {
    const { turn, rotate, applied, signed, renewal } = await setup()
    await rotate()
    await turn(31_000)
    assert.equal(signed.length, 1)
    assert.equal(applied.at(-1)?.roots.ActiveRootID, 'second')
    assert.match(applied.at(-1)!.issued.CertPEM, /second/)
    renewal.stop()
  })

  test('survives a change of the agent token, which the next renewal uses', async () => {
    const { turn, change, signed, tokens, renewal } = await setup()
    change('second')
    await turn(0.5 * LIFE_MS)
    assert.equal(signed.length, 0)
    await turn(0.45 * LIFE_MS)
    assert.deepEqual(tokens, ['second'])
    renewal.stop()
  })

  test('is bootstrapped again after it expires without renewal', async () => {
    const { turn, lose, bootstraps, applied, renewal } = await setup()
    lose(true)
    await turn(LIFE_MS)
    assert.deepEqual([bootstraps, applied], [[], []])
    await turn(120_000)
    assert.equal(bootstraps.length, 1)
    lose(false)
    await turn(0.91 * LIFE_MS)
    assert.equal(applied.length, 1)
    renewal.stop()
  })
})

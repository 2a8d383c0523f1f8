/** A client agent's certificate from the servers, over days: renewed in time, and asked for anew when that has failed. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { silentLog } from '../../base/log.ts'
import type { IssuedCert } from '../../model/connect-ca.ts'
import { timeOf } from '../../model/time.ts'
import { LIFE_MS, stage } from '../leaves.testing.ts'
import { followCertificate } from './follow.ts'
import type { Certified } from './introduce.ts'

/** From its first certificate on. */
async function follow() {
  const theatre = stage()
  const { host, leaves, cache, turn } = theatre
  const certificate = (signerId: string, ModifyIndex: number): IssuedCert => {
    const [notBefore, notAfter] = [host.now(), host.now() + LIFE_MS]
    const CertPEM = JSON.stringify({ signerId, notBefore, notAfter })
    return { CertPEM, ModifyIndex, ValidBefore: timeOf(notAfter) } as IssuedCert
  }
  const roots = { Index: 5, ActiveRootID: 'first' } as Certified['roots']
  const taken: Certified[] = []
  const begun: number[] = []
  let token = 'first'
  let told = () => {}
  const following = followCertificate({
    ...{ leaves, cache, host: { ...host, log: silentLog } },
    config: { datacenter: 'dc1', nodeName: 'n', automatic: { client: { names: [] } } } as never,
    tokens: { forAgent: () => token, onChange: (run) => (told = run as () => void) },
    introduction: {
      async renewed(certified) {
        taken.push(certified)
      },
      async again(known) {
        assert.deepEqual(known, ['server:8300'])
        begun.push(host.now())
        return { issued: certificate('first', 99), roots }
      },
    },
    first: { issued: certificate('first', 6), roots },
    servers: () => ['server:8300'],
  })
  await turn(0)
  return {
    ...{ ...theatre, following, taken, begun },
    change(next: string) {
      token = next
      told()
    },
  }
}

suite('a certificate from the servers', () => {
  test('is not asked for again at the start, and renewed before it ends', async () => {
    const { turn, taken, signed, following } = await follow()
    await turn(0.59 * LIFE_MS)
    assert.deepEqual([taken.length, signed.length], [0, 0])
    await turn(0.32 * LIFE_MS)
    assert.equal(taken.length, 1)
    assert.deepEqual(signed, ['spiffe://x.consul/agent/client/dc/dc1/id/n'])
    following.stop()
  })

  test('is renewed soon after the mesh has another root, and both are taken up', async () => {
    const { turn, rotate, taken, signed, following } = await follow()
    await rotate()
    await turn(31_000)
    assert.equal(signed.length, 1)
    assert.equal(taken.at(-1)?.roots.ActiveRootID, 'second')
    assert.match(taken.at(-1)!.issued.CertPEM, /second/)
    following.stop()
  })

  test('stays when the agent has another token, which the next one is asked for with', async () => {
    const { turn, change, signed, tokens, following } = await follow()
    change('second')
    await turn(0.5 * LIFE_MS)
    assert.equal(signed.length, 0)
    await turn(0.45 * LIFE_MS)
    assert.deepEqual(tokens, ['second'])
    following.stop()
  })

  test('that could not be renewed in time is asked for as at the start, once it has ended', async () => {
    const { turn, lose, begun, taken, following } = await follow()
    lose(true)
    await turn(LIFE_MS)
    assert.deepEqual([begun, taken], [[], []])
    await turn(120_000)
    assert.equal(begun.length, 1)
    lose(false)
    await turn(0.91 * LIFE_MS)
    assert.equal(taken.length, 1)
    following.stop()
  })
})

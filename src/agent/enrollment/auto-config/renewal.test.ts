/** Renewal of a client agent's certificate over simulated days, including a new bootstrap after it has expired. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { silentLog } from '../../../base/logging/log.ts'
import type { IssuedCert } from '../../../model/mesh/connect-ca.ts'
import { timeOf } from '../../../model/time.ts'
import { LIFE_MS, setUpLeafCerts } from '../../mesh/leaf-certs.testing.ts'
import { startCertificateRenewal } from './renewal.ts'
import type { AgentCertificate } from './stored-certificate.ts'

/** Starts renewal with an initial certificate. */
async function setup() {
  const fixture = setUpLeafCerts()
  const { host, leaves, cache, advance } = fixture
  const certificate = (signerId: string, ModifyIndex: number): IssuedCert => {
    const [notBefore, notAfter] = [host.date(), host.date() + LIFE_MS]
    const CertPEM = JSON.stringify({ signerId, notBefore, notAfter })
    return { CertPEM, ModifyIndex, ValidBefore: timeOf(notAfter) } as IssuedCert
  }
  const roots = { Index: 5, ActiveRootID: 'first' } as AgentCertificate['roots']
  const applied: AgentCertificate[] = []
  const bootstraps: number[] = []
  const reconnects: number[] = []
  let token = 'first'
  let onTokenChange = () => {}
  const renewal = startCertificateRenewal({
    leaves,
    cache,
    host: { ...host, log: silentLog },
    config: { datacenter: 'dc1', nodeName: 'n', autoConfig: { client: { names: [] } } } as never,
    tokens: { forAgent: () => token, onChange: (run) => (onTokenChange = run as () => void) },
    tls: { onRejected() {} },
    ping: async () => {},
    bootstrap: {
      isProvisional: false,
      offer: async () => undefined,
      async renewed(certified) {
        applied.push(certified)
      },
      async rebootstrap(known) {
        assert.deepEqual(known, ['server:8300'])
        bootstraps.push(host.now())
        return { issued: certificate('first', 99), roots }
      },
    },
    initial: { issued: certificate('first', 6), roots },
    servers: () => ['server:8300'],
    onReconnect: () => reconnects.push(host.now()),
  })
  await advance(0)
  return {
    ...fixture,
    renewal,
    applied,
    bootstraps,
    reconnects,
    change(next: string) {
      token = next
      onTokenChange()
    },
  }
}

suite('a server-issued agent certificate', () => {
  test('is not requested again at startup, and is renewed before it expires', async () => {
    const { advance, applied, signed, renewal } = await setup()
    await advance(0.59 * LIFE_MS)
    assert.deepEqual([applied.length, signed.length], [0, 0])
    await advance(0.32 * LIFE_MS)
    assert.equal(applied.length, 1)
    assert.deepEqual(signed, ['spiffe://x.consul/agent/client/dc/dc1/id/n'])
    renewal.stop()
  })

  test('is renewed soon after a root rotation, and the new roots are applied too', async () => {
    const { advance, rotate, applied, signed, renewal } = await setup()
    await rotate()
    await advance(31_000)
    assert.equal(signed.length, 1)
    assert.equal(applied.at(-1)?.roots.ActiveRootID, 'second')
    assert.match(applied.at(-1)!.issued.CertPEM, /second/)
    renewal.stop()
  })

  test('survives a change of the agent token, which the next renewal uses', async () => {
    const { advance, change, signed, tokens, renewal } = await setup()
    change('second')
    await advance(0.5 * LIFE_MS)
    assert.equal(signed.length, 0)
    await advance(0.45 * LIFE_MS)
    assert.deepEqual(tokens, ['second'])
    renewal.stop()
  })

  test('is renewed at once if it has become due while the machine was frozen', async () => {
    const { step, applied, bootstraps, renewal } = await setup()
    await step(0.95 * LIFE_MS)
    assert.deepEqual([applied.length, bootstraps], [1, []])
    renewal.stop()
  })

  test('is bootstrapped again at once if it has expired while the machine was frozen', async () => {
    const { step, setUnreachable, bootstraps, reconnects, renewal } = await setup()
    setUnreachable(true)
    await step(3 * LIFE_MS)
    assert.deepEqual([bootstraps.length, reconnects.length], [1, 1])
    renewal.stop()
  })

  test("is not renewed without end if the clock is far ahead of the servers'", async () => {
    const { advance, step, setSkew, signed, renewal } = await setup()
    setSkew(0.95 * LIFE_MS)
    await step(0.95 * LIFE_MS)
    await advance(100_000)
    assert.equal(signed.length, 4)
    renewal.stop()
  })

  test('is bootstrapped again after it expires without renewal', async () => {
    const { advance, setUnreachable, bootstraps, applied, renewal } = await setup()
    setUnreachable(true)
    await advance(LIFE_MS)
    assert.deepEqual([bootstraps, applied], [[], []])
    await advance(120_000)
    assert.equal(bootstraps.length, 1)
    setUnreachable(false)
    await advance(0.91 * LIFE_MS)
    assert.equal(applied.length, 1)
    renewal.stop()
  })
})

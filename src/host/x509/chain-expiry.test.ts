/** Which certificate ends a chain. */
import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { test } from 'node:test'
import { makeTestCa } from '../../../test/support/certificates.ts'
import { firstToExpire } from './chain-expiry.ts'

test('it is the first to expire on the path that lasts longest', async () => {
  const root = await makeTestCa('Root', { untilDays: 10 })
  const namesake = await makeTestCa('Root', { fromDays: -9, untilDays: -1 })
  const issuing = await root.intermediate('Issuing', { untilDays: 20 })
  const [leaf, shortLeaf] = [await issuing.issue(), await issuing.issue({ untilDays: 5 })]
  const renewed = { cert: await root.renewed(3650) }
  const cases = [
    [[leaf, issuing], [namesake, root], root],
    [[shortLeaf, issuing], [namesake, root], shortLeaf],
    [[leaf, issuing], [root, renewed], issuing],
    [[leaf, issuing, root], [renewed], issuing],
    [[leaf], [issuing, root], issuing],
    [[leaf, issuing], [namesake], issuing],
    [[leaf, issuing, issuing, root], [], root],
    [[leaf], [namesake], leaf],
  ] as const
  const parse = ({ cert }: { cert: string }) => new X509Certificate(cert)
  for (const [at, [chain, anchors, first]] of cases.entries())
    assert.equal(
      firstToExpire(chain.map(parse), anchors.map(parse)).fingerprint,
      parse(first).fingerprint,
      `case ${at}`,
    )
})

/** Decoding a config entry in time slices gives the same result or error as decoding it at once. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from '../../../../test/support/fast-check.ts'
import { Resumable } from '../../../base/resumable.ts'
import { emptyFindings, readEntry } from './config-bodies.ts'

const KINDS = [
  ...['service-defaults', 'proxy-defaults', 'service-router', 'service-splitter', 'service-resolver'],
  ...['ingress-gateway', 'terminating-gateway', 'nonsense'],
]
const NAMES = [
  ...['Name', 'name', 'Meta', 'Config', 'MeshGateway', 'mesh_gateway', 'Mode', 'Expose', 'Paths', 'Path', 'Protocol'],
  ...['Routes', 'Match', 'HTTP', 'PathExact', 'path_exact', 'Header', 'Methods', 'Destination', 'RequestTimeout'],
  ...['Splits', 'Weight', 'Subsets', 'Filter', 'Redirect', 'Failover', 'Datacenters', 'Listeners', 'Services', 'Hosts'],
  ...['Port', 'TLS', 'Enabled', 'Namespace', 'x', '__proto__'],
]

const values = fc.letrec<{ value: unknown }>((tie) => ({
  value: fc.oneof(
    { maxDepth: 5 },
    fc.constantFrom(null, true, 0, 1.5, '', 'x', '10s', '8080', 'local'),
    fc.array(tie('value'), { maxLength: 4 }),
    fc
      .array(fc.tuple(fc.constantFrom(...NAMES), tie('value')), { maxLength: 5 })
      .map((pairs) => Object.fromEntries(pairs)),
  ),
})).value

test('any slice size gives the same entry or the same errors', async () => {
  const entries = fc.tuple(fc.constantFrom(...KINDS), fc.dictionary(fc.constantFrom(...NAMES), values))
  let [accepted, rejected] = [0, 0]
  await fc.assert(
    fc.property(entries, fc.integer({ min: 1, max: 6 }), ([Kind, fields], iterations) => {
      const body = { Kind, ...fields }
      const expected = readEntry(body)
      const findings = emptyFindings()
      const resumable = new Resumable(() => readEntry(body, findings))
      while (!resumable.step(iterations)) {}
      assert.deepEqual(resumable.result, expected)
      if (typeof expected === 'string') rejected += 1
      else accepted += 1
    }),
    { numRuns: 1000, seed: 6 },
  )
  assert.ok(accepted > 50 && rejected > 50, `${accepted} accepted, ${rejected} rejected`)
})

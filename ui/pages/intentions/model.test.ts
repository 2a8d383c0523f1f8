/** Tests the IDs of intentions in URLs, and which intention decides for a pair. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Intention } from '../../../src/api/index.ts'
import { precedenceOf as serverPrecedence } from '../../../src/model/mesh/intention-rules.ts'
import fc from '../../../test/support/fast-check.ts'
import { concerns, fallbackOf, findById, idOf, type Pair, parseId, precedenceOf } from './model.ts'

const pair = (source: string, destination: string, peer = ''): Pair => ({ source, destination, peer, group: '' })
const intention = (SourceName: string, DestinationName: string, fields: Partial<Intention> = {}) =>
  ({ SourceName, DestinationName, Precedence: precedenceOf(pair(SourceName, DestinationName)), ...fields }) as Intention

test('an ID names exactly its pair, whatever the names contain', async () => {
  const name = fc.oneof(fc.string({ minLength: 1, unit: 'grapheme' }), fc.constantFrom('peer', 'a:b', '%3A', '*'))
  const origin = fc.oneof(
    fc.constant({ peer: '', group: '' }),
    fc.record({ peer: name, group: fc.constant('') }),
    fc.record({ peer: fc.constant(''), group: name }),
  )
  await fc.assert(
    fc.property(name, name, origin, (source, destination, from) => {
      const given = { source, destination, ...from }
      assert.deepEqual(parseId(idOf(given)), given)
    }),
    { seed: 36 },
  )
})

test("the IDs of Consul's UI are understood, and other text is not", () => {
  assert.deepEqual(parseId('default:default:api:default:default:web'), pair('api', 'web'))
  assert.deepEqual(parseId('default:*:default:web'), pair('*', 'web'))
  assert.deepEqual(parseId('peer:west:default:api:default:default:web'), pair('api', 'web', 'west'))
  for (const id of ['', 'web', 'a:b:c:%', 'peer::default:api:default:default:web', 'source:x:a:b:c:d:e'])
    assert.equal(parseId(id), undefined, id)
})

test("findById tells a peer's source from the local one, and finds UUIDs", () => {
  const ID = '8f246b77-f3e1-ff88-5b48-8ec93abf3e05'
  const all = [intention('api', 'web', { SourcePeer: 'west' }), intention('api', 'web', { ID })]
  assert.equal(findById(all, idOf(pair('api', 'web'))), all[1])
  assert.equal(findById(all, idOf(pair('api', 'web', 'west'))), all[0])
  assert.equal(findById(all, ID.toUpperCase()), all[1])
  assert.equal(findById(all, ''), undefined)
})

test("precedence is the servers'", () => {
  for (const SourceName of ['*', 'api']) {
    for (const DestinationName of ['*', 'web']) {
      const expected = serverPrecedence({ SourceNS: 'default', SourceName, DestinationNS: 'default', DestinationName })
      assert.equal(precedenceOf(pair(SourceName, DestinationName)), expected)
    }
  }
})

test('without its own intention, a pair falls back to the most specific wildcard of its cluster', () => {
  const all = [intention('*', '*'), intention('api', '*'), intention('*', 'web'), intention('api', 'web')]
  assert.equal(fallbackOf(all, pair('api', 'web')), all[2])
  assert.equal(fallbackOf(all, pair('api', 'db')), all[1])
  assert.equal(fallbackOf(all, pair('*', 'web')), all[0])
  assert.equal(fallbackOf(all, pair('*', '*')), undefined)
  assert.equal(fallbackOf(all, pair('api', 'web', 'west')), undefined)
  const denyAll = intention('*', '*', { Action: 'deny' })
  assert.equal(fallbackOf([denyAll], pair('api', 'web', 'west')), denyAll)
})

test("a peer's source is not the local service of that name", () => {
  const imported = intention('api', 'web', { SourcePeer: 'west' })
  assert.deepEqual([concerns(imported, 'api', 'source'), concerns(imported, 'web', 'destination')], [false, true])
  assert.equal(concerns(intention('*', 'db'), 'api', 'source'), true)
})

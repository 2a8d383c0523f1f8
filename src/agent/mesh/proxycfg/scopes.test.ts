/** Which token a proxy's reads use, and what that token may represent. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as settle } from 'node:timers/promises'
import { rule, tokenWith } from '../../../../test/support/authorizers.ts'
import { seededRandom } from '../../../base/random.ts'
import { drain } from '../../../base/slices.ts'
import { staticToken } from '../../acl/resolved-token.ts'
import { makeReaders, type ReadersDeps } from './readers.ts'
import { CatalogScope, type TokenScope, tokenScopes } from './scopes.ts'

const host = { now: () => 0, wake: () => () => {}, soon: queueMicrotask, random: seededRandom(1) }

test('a proxy shares the endpoints that others have read only if its token reads all nodes and services', async () => {
  async function shares(nodes: string, services: string): Promise<boolean> {
    const token = staticToken(tokenWith(rule('node', nodes, 'read') + rule('service', services, 'read')))
    const catalog = new CatalogScope()
    let scope: TokenScope | null | undefined
    const scopeOf = tokenScopes(host, () => token, catalog, assert.fail)
    const stop = scopeOf('secret').start((next) => (scope = next))
    await settle()
    assert.equal(catalog.token(), scope!.readsCatalog ? 'secret' : '')
    stop()
    return scope!.readsCatalog
  }
  assert.deepEqual([await shares('*', '*'), await shares('n1', '*'), await shares('*', 'web')], [true, false, false])
})

test('a mesh gateway asks for its certificate only with mesh:write', () => {
  const readers = makeReaders({ graph: { get: () => true } } as unknown as ReadersDeps)
  function canRepresent(rules: string): boolean {
    const scope = { id: '', token: () => '', authorizer: tokenWith(rules), readsCatalog: false }
    const cell = readers.cell(
      '',
      scope,
      function* (reader) {
        yield
        return reader.read('canRepresent', { service: '', meshGateway: true })
      },
      {},
    )
    return drain((cell as { steps(): Generator<undefined, boolean> }).steps())
  }
  assert.deepEqual(['mesh = "write"', 'mesh = "read"'].map(canRepresent), [true, false])
})

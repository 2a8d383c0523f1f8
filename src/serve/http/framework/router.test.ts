import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from '../../../../test/support/fast-check.ts'
import { ROUTES } from '../routes.ts'
import { makeRouter } from './router.ts'

const router = makeRouter(ROUTES)

/** Slow reference implementation of the rules of Go's mux. */
function expected(path: string): string | undefined {
  const matching = ROUTES.map(({ pattern }) => pattern).filter(
    (pattern) => path === pattern || (pattern.endsWith('/') && path.startsWith(pattern)),
  )
  if (!matching.includes(path) && ROUTES.some(({ pattern }) => pattern === `${path}/`)) return undefined
  return matching.sort((a, b) => b.length - a.length)[0]
}

test('matches exact paths and prefixes; the longest pattern wins', () => {
  const cases: [string, string | undefined][] = [
    ['/v1/kv/', '/v1/kv/'],
    ['/v1/kv/a/b', '/v1/kv/'],
    ['/v1/kv', undefined],
    ['/v1/query', '/v1/query'],
    ['/v1/query/x/execute', '/v1/query/'],
    ['/v1/acl/policy/name/x', '/v1/acl/policy/name/'],
    ['/v1/acl/policy/x', '/v1/acl/policy/'],
    ['/v1/agent/service/register', '/v1/agent/service/register'],
    ['/v1/agent/service/registered', '/v1/agent/service/'],
    ['/v1/agent/service/register/', '/v1/agent/service/'],
    ['/v1/agent/health/service/id/a/b', '/v1/agent/health/service/id/'],
    ['/v1/agent/health/service', undefined],
    ['/v1/agent/health/service/', undefined],
    ['/v1/status/leader/', undefined],
    ['/v2', undefined],
  ]
  for (const [path, pattern] of cases) {
    assert.equal(router.find(path)?.pattern, pattern, path)
    assert.equal(expected(path), pattern, path)
  }
  assert.deepEqual(
    ['/v1/kv', '/v1/query', '/v1/kv/', '/v1/acl/policy', '/v1/catalog/service', '/v1'].map(router.wantsSlash),
    [true, false, false, false, true, false],
  )
})

test('agrees with the reference implementation on generated paths', async () => {
  const segments = [...new Set(ROUTES.flatMap(({ pattern }) => pattern.split('/')))]
  const known = fc.constantFrom(...ROUTES.map(({ pattern }) => pattern))
  const path = fc.tuple(known, fc.array(fc.constantFrom(...segments, 'x'), { maxLength: 3 }), fc.nat(3))
  await fc.assert(
    fc.property(path, ([start, rest, cut]) => {
      const full = `${start}${rest.join('/')}`
      const requested = full.slice(0, full.length - cut)
      assert.equal(router.find(requested)?.pattern, expected(requested), requested)
    }),
    { numRuns: 3000 },
  )
})

test('each route is declared once, with valid methods', () => {
  const patterns = ROUTES.map(({ pattern }) => pattern)
  assert.equal(new Set(patterns).size, patterns.length)
  for (const { pattern, methods } of ROUTES) {
    assert.match(pattern, /^\/(v1|debug)\//)
    for (const method of methods) assert.match(method, /^(GET|PUT|POST|DELETE)$/)
  }
})

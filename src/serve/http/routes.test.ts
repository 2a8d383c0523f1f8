import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SMALL_BODY } from './framework/body-limits.ts'
import { type Endpoint, NO_PERMISSION, operationsOf, toRoute } from './framework/endpoint.ts'
import { done } from './framework/exchange.ts'
import { ROUTES } from './routes.ts'

const operation = { summary: 'Do it', permission: NO_PERMISSION }
const base = { path: '/v1/x', handler: done } as const

// The type check fails if an incomplete declaration compiles.
void ([
  { ...base, methods: { GET: operation } },
  // @ts-expect-error no handler
  { path: '/v1/x', methods: { GET: operation } },
  // @ts-expect-error no method
  { ...base, methods: {} },
  // @ts-expect-error no permission
  { ...base, methods: { GET: { summary: 'Do it' } } },
  // @ts-expect-error no summary
  { ...base, methods: { GET: { permission: NO_PERMISSION } } },
  // @ts-expect-error no body limit
  { ...base, methods: { GET: operation, PUT: operation } },
  // @ts-expect-error no body limit
  { ...base, methods: { DELETE: { ...operation, body: 'text' } } },
  // @ts-expect-error unknown schema
  { ...base, methods: { GET: { ...operation, response: 'Nope' } } },
] satisfies Endpoint[])

test('a route allows the methods of its declaration and its subpaths, in order', () => {
  const route = toRoute({
    path: '/v1/x/{id}',
    handler: done,
    bodyLimit: SMALL_BODY,
    methods: { PUT: operation, GET: operation },
    subpaths: { '/y': { GET: operation, DELETE: operation } },
  })
  assert.deepEqual([route.pattern, route.methods], ['/v1/x/', ['PUT', 'GET', 'DELETE']])
  assert.deepEqual(
    operationsOf(route).map(({ method, path, pathParameter }) => `${method} ${path} ${pathParameter}`),
    ['PUT /v1/x/{id} id', 'GET /v1/x/{id} id', 'GET /v1/x/{id}/y id', 'DELETE /v1/x/{id}/y id'],
  )
})

test('declarations are well formed', () => {
  for (const { endpoint } of ROUTES) assert.match(endpoint.path, /^(\/[\w.-]+)+(\/\{\w+\})?$/)
  for (const { path, subpath, pathParameter, operation } of ROUTES.flatMap(operationsOf)) {
    const { summary, parameters = [] } = operation
    assert.match(summary, /^[A-Z][^\n|]{2,99}[^.\s]$/, path)
    assert.equal(new Set(parameters).size, parameters.length, path)
    assert.ok(subpath === '' || pathParameter !== undefined, path)
  }
})

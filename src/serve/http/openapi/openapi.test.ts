import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { makeTestHttpApi } from '../../../../test/support/http-api.ts'
import { GOLDEN_REQUESTS, withSavedIds } from '../../../../test/support/http-requests.ts'
import { readOpenApi } from '../../../../test/support/openapi.ts'
import { makeOpenApiValidator } from '../../../../test/support/openapi-responses.ts'
import { operationsOf } from '../framework/endpoint.ts'
import { ROUTES } from '../routes.ts'
import { openApi } from './openapi.ts'

interface OpenApiDocument {
  paths: Record<string, Record<string, { operationId: string; parameters: { $ref?: string; name?: string }[] }>>
}

interface MutableDocument {
  info: { version?: string }
  paths: Record<string, Record<string, { operationId: string; parameters: object[] }>>
  components: { schemas: Record<string, object> }
}

const parameterOf = (paths: MutableDocument['paths']): object => paths['/v1/kv/{key}']!.get!.parameters[0]!

suite('OpenAPI document', () => {
  test('every reference resolves and every operation ID is unique', () => {
    const description = openApi(ROUTES)
    const refs: string[] = []
    JSON.stringify(description, (key, value) => {
      if (key === '$ref') refs.push(value as string)
      return value as unknown
    })
    assert.ok(refs.length > 100)
    for (const ref of new Set(refs)) {
      let at: unknown = description
      for (const part of ref.slice(2).split('/')) at = (at as Record<string, unknown> | undefined)?.[part]
      assert.notEqual(at, undefined, ref)
    }
    const ids = Object.values((description as unknown as OpenApiDocument).paths).flatMap((path) =>
      Object.values(path).map(({ operationId }) => operationId),
    )
    assert.equal(new Set(ids).size, ids.length)
    for (const path of Object.keys((description as unknown as OpenApiDocument).paths)) {
      const named = [...path.matchAll(/\{(\w+)\}/g)].map(([, name]) => name)
      for (const { parameters } of Object.values((description as unknown as OpenApiDocument).paths[path]!)) {
        assert.deepEqual(
          parameters.filter(({ $ref }) => $ref === undefined).map(({ name }) => name),
          named,
          path,
        )
      }
    }
  })

  test('the served document passes a strict parser and has every route with its parameters, body and response', async () => {
    const { text } = await makeTestHttpApi().request('GET', '/v1/openapi.json')
    const operations = readOpenApi(JSON.parse(text))
    const expected = ROUTES.flatMap(operationsOf)
    assert.equal(operations.length, expected.length)
    for (const { path, method, operation } of expected) {
      const { parameters = [], body, response, blocking } = operation
      const one = operations.find((each) => each.path === path && each.method === method)
      assert.ok(one, `${method} ${path}`)
      assert.deepEqual(
        one.parameters.filter((each) => each.in === 'query').map(({ name }) => name),
        parameters,
        path,
      )
      assert.equal(one.body.length, body === undefined ? 0 : 1, path)
      const types = one.responses[200]!
      assert.equal(types.includes('text/event-stream'), blocking === true || response === 'events', path)
      assert.equal(types.length > 0, response !== undefined, path)
      assert.deepEqual(one.responses.default, ['text/plain'], path)
    }
  })

  test('the parser rejects malformed documents', () => {
    const errors: [RegExp, (document: MutableDocument) => void][] = [
      [/#: has unknown field extra$/, (document) => Object.assign(document, { extra: 1 })],
      [/lacks version$/, (document) => delete document.info.version],
      [/has unknown field allowReserved$/, ({ paths }) => Object.assign(parameterOf(paths), { allowReserved: true })],
      [/is in the path, but not required$/, ({ paths }) => Object.assign(parameterOf(paths), { required: false })],
      [/has an unresolved reference/, ({ components }) => delete components.schemas.Node],
      [/type text$/, ({ components }) => Object.assign(components.schemas.Text!, { type: 'text' })],
      [
        /has a duplicate operationId/,
        ({ paths }) => (paths['/v1/status/peers']!.get!.operationId = 'getV1StatusLeader'),
      ],
      [
        /the path names key, the parameters other$/,
        ({ paths }) => Object.assign(parameterOf(paths), { name: 'other' }),
      ],
    ]
    for (const [pattern, corrupt] of errors) {
      const document = structuredClone(openApi(ROUTES)) as unknown as MutableDocument
      readOpenApi(document)
      corrupt(document)
      assert.throws(() => readOpenApi(document), pattern)
    }
  })

  test('responses match their schemas: no undocumented fields, no missing required fields', async () => {
    const described = makeOpenApiValidator(openApi(ROUTES))
    const httpApi = makeTestHttpApi()
    const ids: Record<string, string> = {}
    const covered = new Set<string>()
    const errors = new Set<string>()
    for (const { method, url: template, body, headers, save } of GOLDEN_REQUESTS) {
      const url = withSavedIds(template, ids)!
      const { status, text, headers: lines } = await httpApi.request(method, url, { body, headers })
      if (save !== undefined) ids[save] = (JSON.parse(text) as { ID: string }).ID
      const pairs = lines.flatMap((name, i): [string, string][] => (i % 2 === 0 ? [[name, lines[i + 1]!]] : []))
      const error = described.responseError({ method, url, status, headers: pairs, body: text })
      if (error !== undefined) errors.add(`${method} ${url} ${status}: ${error}`)
      const operation = described.operationOf(method, url)
      if (status === 200 && operation !== undefined) covered.add(operation)
    }
    assert.deepEqual([...errors], [])
    assert.ok(covered.size >= 34, `${covered.size}`)
  })

  test('the validator detects responses that do not match', async () => {
    const described = makeOpenApiValidator(openApi(ROUTES))
    const url = '/v1/catalog/nodes'
    const { status, text, headers: lines } = await makeTestHttpApi().request('GET', url)
    const headers = lines.flatMap((name, i): [string, string][] => (i % 2 === 0 ? [[name, lines[i + 1]!]] : []))
    const good = { method: 'GET', url, status, headers, body: text }
    assert.equal(described.responseError(good), undefined)
    const errors: [RegExp, Partial<typeof good>][] = [
      [/^\[0\]\.Extra is not described$/, { body: text.replace('{', '{"Extra": 1,') }],
      [/^\[0\]\.Node is missing$/, { body: text.replace('"Node": "x",', '') }],
      [/^\[0\]\.Node is 7, not string$/, { body: text.replace('"Node": "x"', '"Node": 7') }],
      [/^ is \{\}, not array$/, { body: '{}' }],
      [/^no JSON/, { body: '[' }],
      [/^header X-Extra is not described$/, { headers: [...headers, ['X-Extra', '1']] }],
      [/^header X-Consul-Index is missing$/, { headers: headers.filter(([name]) => name !== 'X-Consul-Index') }],
      [
        /^X-Consul-Index is "x", not integer$/,
        { headers: headers.map(([name, value]) => [name, name === 'X-Consul-Index' ? 'x' : value]) },
      ],
      [/^status 200 has a body of type text\/html$/, { headers: [...headers.slice(2), ['Content-Type', 'text/html']] }],
      [/^status 204 has a body of type application\/json$/, { status: 204 }],
    ]
    for (const [pattern, change] of errors) assert.match(described.responseError({ ...good, ...change }) ?? '', pattern)
  })

  test('the API accepts every documented request field', async () => {
    const described = makeOpenApiValidator(openApi(ROUTES))
    const operations = ROUTES.flatMap(operationsOf)
      .filter(({ operation: { body = 'text' } }) => !['text', 'binary'].includes(body))
      .filter(({ pattern }) => !/^\/v1\/(acl|internal\/acl|agent\/token|agent\/connect|connect\/ca)\b/.test(pattern))
    assert.equal(operations.length, 28)
    for (const { method, path } of operations) {
      const bodies = described.fullBodies(`${method} ${path}`)
      assert.ok(bodies.length > 0, path)
      for (const body of bodies) {
        const { status, text } = await makeTestHttpApi().request(method, path.replace(/\{\w+\}/, 'x'), {
          body: JSON.stringify(body),
        })
        assert.notEqual(status, 501, path)
        assert.doesNotMatch(
          text,
          /unknown field|invalid config key|decode failed|decoding failed|parse body|parsing/,
          path,
        )
      }
    }
  })

  test('is served at /v1/openapi.json', async () => {
    const response = await makeTestHttpApi().request('GET', '/v1/openapi.json')
    assert.equal(response.status, 200)
    const served = JSON.parse(response.text) as { openapi: string; paths: Record<string, unknown> }
    assert.equal(served.openapi, '3.1.0')
    assert.ok(served.paths['/v1/kv/{key}'])
  })
})

/** Oversized and pathological request bodies, over HTTP/1.1 and HTTP/2, get a clear error and have no side effects. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { type ClientHttp2Session, connect } from 'node:http2'
import { request } from 'node:https'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { after, before, suite, test } from 'node:test'
import { bodyBytesMax } from '../../../src/serve/http/index.ts'
import { ROUTES } from '../../../src/serve/http/routes.ts'
import { makeTestCa, serverNames, writeAll } from '../../support/certificates.ts'
import { newKey, sign } from '../../support/identity-providers.ts'
import { type AgentProcess, freePorts, startAgentProcess } from '../../support/process.ts'
import { makeUntil } from '../../support/until.ts'

const TOKEN = '11111111-1111-1111-1111-111111111111'
const until = makeUntil(60_000)

interface Response {
  status: number
  body: string
}

/** @param body a number sends that Content-Length and no body; an array is sent without Content-Length */
type Send = (method: string, path: string, body?: string | number | string[]) => Promise<Response>

suite('request bodies', { timeout: 180_000 }, () => {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-body-limits-'))
  let agent: AgentProcess
  let session: ClientHttp2Session
  let port = 0
  let ca = ''

  function headersFor(body: Parameters<Send>[2]): Record<string, string> {
    const length = typeof body === 'string' ? Buffer.byteLength(body) : body
    return { 'x-consul-token': TOKEN, ...(typeof length === 'number' && { 'content-length': String(length) }) }
  }

  function write(stream: NodeJS.WritableStream, body: Parameters<Send>[2]): void {
    if (typeof body === 'number') return
    for (const part of [body ?? []].flat()) stream.write(part)
    stream.end()
  }

  const http1: Send = (method, path, body) =>
    new Promise((resolve, reject) => {
      const headers = { ...headersFor(body), connection: 'keep-alive' }
      const call = request({ host: '127.0.0.1', port, ca, method, path, headers, agent: false }, (response) => {
        text(response)
          .then((body) => resolve({ status: response.statusCode!, body }), reject)
          .finally(() => call.destroy())
      })
      call.on('error', reject).flushHeaders()
      write(call, body)
    })

  const http2: Send = (method, path, body) =>
    new Promise((resolve, reject) => {
      const stream = session.request({ ':method': method, ':path': path, ...headersFor(body) }, { endStream: false })
      let status = 0
      let received = ''
      stream.on('response', (headers) => {
        status = Number(headers[':status'])
      })
      stream.on('data', (chunk) => {
        received += chunk
      })
      stream.on('error', reject).on('end', () => {
        resolve({ status, body: received })
        stream.close()
      })
      write(stream, body)
    })

  const put = (path: string, body: unknown) => http1('PUT', `/v1/${path}`, JSON.stringify(body))

  before(async () => {
    const authority = await makeTestCa()
    const { cert, key } = await authority.issue(serverNames())
    const files = writeAll(folder, { cert, key })
    ca = authority.cert
    port = (await freePorts()).http
    const settings = {
      ports: { https: port, grpc_tls: -1 },
      tls: { https: { cert_file: files.cert, key_file: files.key } },
      acl: { enabled: true, default_policy: 'deny', tokens: { initial_management: TOKEN } },
    }
    writeFileSync(join(folder, 'agent.json'), JSON.stringify(settings))
    agent = await startAgentProcess(['-dev', `-config-file=${join(folder, 'agent.json')}`], { token: TOKEN })
    await until('ACLs are initialized', async () => (await http1('GET', '/v1/acl/token/self')).status === 200)
    session = connect(`https://127.0.0.1:${port}`, { ca })
  })
  after(async () => {
    session?.destroy()
    await agent?.kill()
    rmSync(folder, { recursive: true })
  })

  for (const [protocol, send] of Object.entries({ 'HTTP/1.1': http1, 'HTTP/2': http2 })) {
    test(`${protocol}: every endpoint rejects an oversized Content-Length before the body is sent`, async () => {
      for (const { pattern, methods } of ROUTES) {
        const path = pattern.endsWith('/') ? `${pattern}x` : pattern
        for (const method of methods.length === 0 ? ['PUT'] : methods) {
          const limit = bodyBytesMax()(method, path)
          if (limit === 0 || limit === Number.POSITIVE_INFINITY) continue
          const { status, body } = await send(method, path, limit + 1)
          assert.equal(status, 413, `${method} ${path}`)
          assert.ok(body.includes(`max size: ${limit} bytes`), body)
        }
      }
    })

    test(`${protocol}: a login with an 8 MB JWT is refused`, async () => {
      assert.deepEqual(await send('POST', '/v1/acl/login', 8_000_000), {
        status: 413,
        body: 'Request body(8000000 bytes) too large, max size: 131072 bytes.',
      })
    })

    test(`${protocol}: an oversized body of unknown length is not treated as empty`, async () => {
      for (const path of ['/v1/event/fire/deploy', '/v1/acl/bootstrap']) {
        const body = ['x'.repeat(bodyBytesMax()('PUT', path)), 'x']
        assert.equal((await send('PUT', path, body)).status, 413, path)
      }
      assert.deepEqual(JSON.parse((await send('GET', '/v1/event/list')).body), [])
    })

    test(`${protocol}: a key whose cleaned path is another endpoint keeps its value and its limit`, async () => {
      for (const path of ['/v1/kv/pub/../../snapshot', '/v1/kv/pub/../../catalog/register']) {
        assert.equal((await send('PUT', path, protocol)).status, 200)
        assert.equal((await send('PUT', path, (512 << 10) + 1)).status, 413)
        assert.equal((await send('GET', `${path}?raw`)).body, protocol)
      }
    })
  }

  test('rejected bodies are counted and logged', async () => {
    await http2('POST', '/v1/acl/login', 8_000_000)
    await until('the warning', async () => /\[WARN\].*limit=http_\w*body/.test(agent.output()))
    await until('the counter', async () =>
      /"limit": "http_\w*body/.test((await http1('GET', '/v1/agent/metrics')).body),
    )
  })

  test('a login with a large real token and the largest metadata succeeds', async () => {
    const key = newKey()
    await put('acl/auth-method', {
      Name: 'jwt',
      Type: 'jwt',
      Config: { JWTValidationPubKeys: [key.pem], JWTSupportedAlgs: ['ES256'] },
    })
    await put('acl/binding-rule', { AuthMethod: 'jwt', BindType: 'service', BindName: 'web' })
    const groups = Array.from({ length: 1000 }, () => TOKEN)
    const Meta = Object.fromEntries(
      Array.from({ length: 64 }, (_, i) => [String(i).padStart(128, 'k'), 'v'.repeat(512)]),
    )
    const login = { AuthMethod: 'jwt', BearerToken: await sign(key, { groups }), Meta }
    const { status, body } = await http2('POST', '/v1/acl/login', JSON.stringify(login))
    assert.equal(status, 200, body)
  })

  test('a config entry is not validated for a caller who may not write it', async () => {
    const entry = { Kind: 'service-resolver', Name: 'web', Subsets: { v1: { Filter: 'not a filter' } } }
    assert.equal((await put('config', entry)).status, 500)
    assert.equal((await agent.http('PUT', '/v1/config', JSON.stringify(entry), { 'X-Consul-Token': '' })).status, 403)
  })

  const emptyMaps = Array(65_000).fill({})
  const template = (Name: string, Service: string) => ({
    Name,
    Template: { Type: 'name_prefix_match' },
    Service: { Service },
  })
  const pathological: [what: string, method: string, path: string, body: unknown, expected: RegExp][] = [
    [
      'a rule with 20,000 labels',
      'PUT',
      'acl/policy',
      { Name: 'a', Rules: `key ${'"a" '.repeat(20_000)}{}` },
      /nested more than 200 deep/,
    ],
    [
      'labels within labels',
      'PUT',
      'acl/policy',
      { Name: 'b', Rules: `${`${'a '.repeat(150)}{`.repeat(150)}${'}'.repeat(150)}` },
      /nested more than 200 deep/,
    ],
    [
      'a long list of maps in a config entry',
      'PUT',
      'config',
      { Kind: 'service-defaults', Name: 'a', Meta: emptyMaps },
      /^true/,
    ],
    [
      'a long list of maps in an auth method',
      'PUT',
      'acl/auth-method',
      { Name: 'a', Type: 'jwt', Config: { ClaimMappings: Array(65_535).fill({}) } },
      /exactly one of/,
    ],
    [
      'a list of maps over the limit of an auth method',
      'PUT',
      'acl/auth-method',
      { Name: 'a', Type: 'jwt', Config: { ClaimMappings: Array(65_536).fill({}) } },
      /more than 65536 values/,
    ],
    ['a long sum in a query template', 'POST', 'query', template('sum', `\${${'1+'.repeat(32_000)}1}`), /"ID"/],
    [
      'many indexes in a query template',
      'POST',
      'query',
      template('index', `\${"a"${'[1]'.repeat(21_000)}}`),
      /expected "}" but found "\["/,
    ],
    [
      'a long sum in a bind name',
      'PUT',
      'acl/binding-rule',
      { AuthMethod: 'jwt', BindType: 'role', BindName: `\${${'1+'.repeat(32_000)}1}` },
      /"ID"/,
    ],
    [
      'a sum over the limit of a bind name',
      'PUT',
      'acl/binding-rule',
      { AuthMethod: 'jwt', BindType: 'role', BindName: `\${${'1+'.repeat(200_000)}1}` },
      /longer than 65536 characters/,
    ],
    [
      'a listener name of many labels',
      'PUT',
      'config',
      { Kind: 'api-gateway', Name: 'a', Listeners: [{ Name: `${'a.'.repeat(1_000_000)}!` }] },
      /is invalid/,
    ],
    ['a duration of many parts', 'PUT', 'session/create', { LockDelay: `${'11s'.repeat(100)}x` }, /unknown unit "sx"/],
    ['a duration of many digits', 'PUT', 'session/create', { LockDelay: '1'.repeat(900_000) }, /longer than 1024/],
  ]
  for (const [what, method, path, body, expected] of pathological) {
    test(`neither overflows the stack nor hangs on ${what}`, async () => {
      const response = await http1(method, `/v1/${path}`, JSON.stringify(body))
      assert.ok(expected.test(response.body), response.body.slice(-200))
    })
  }
})

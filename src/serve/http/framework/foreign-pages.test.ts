/** Which requests count as those of a foreign page. test/system/ui/foreign-pages.test.ts has a browser send them. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { makeTestHttpApi, readBody, type TestHttpApiOptions } from '../../../../test/support/http-api.ts'
import { allowAll } from '../../../core/acl/authorizer.ts'
import { ANONYMOUS_TOKEN_ID, DOWN_ACCESSOR } from '../../../model/acl/acl.ts'
import { ConsulError } from '../../../model/errors.ts'
import { makeWorkerHttpHandler } from '../index.ts'
import { ROUTES } from '../routes.ts'
import { operationsOf } from './endpoint.ts'

type Headers = Record<string, string>

const BROWSER = {
  host: '127.0.0.1:8500',
  'user-agent': 'Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0',
  'accept-language': 'en-US,en;q=0.5',
  'accept-encoding': 'gzip, deflate',
}
const EVIL = 'http://evil.example'
const CROSS_SITE = { ...BROWSER, 'sec-fetch-site': 'cross-site', origin: EVIL }
const REBOUND = { ...BROWSER, host: 'evil.example:8500' }

function aRequest(method: string, url: string, headers: Headers, from = '127.0.0.1') {
  const header = (name: string) => headers[name]
  return { method, url, header, body: new Uint8Array(), tooLarge: false, remote: { host: from, port: 1 }, onAbort() {} }
}

function judge(options: TestHttpApiOptions = {}) {
  const api = makeTestHttpApi(options)
  return async (headers: Headers, method = 'GET', url = '/v1/operator/keyring', from?: string) => {
    const response = await api.handle(aRequest(method, url, headers, from))
    const text = response.status === 403 ? String(await readBody(response)) : 'served'
    if (text.includes('http_config.response_headers')) return 'origin'
    return text.includes('proconsul.allowed_http_hosts') ? 'host' : text
  }
}

test('every operation is refused to a foreign page, and to one under a rebound name', async () => {
  const verdict = judge()
  for (const { method, path } of ROUTES.flatMap(operationsOf)) {
    const url = path.replace(/\{\w+\}/, 'x')
    assert.equal(await verdict(CROSS_SITE, method, url), 'origin', `${method} ${url}`)
    assert.equal(await verdict(REBOUND, method, url), 'host', `${method} ${url}`)
  }
  assert.equal(await verdict(CROSS_SITE, 'POST', '/v1//query'), 'origin')
  const worker = makeWorkerHttpHandler(makeTestHttpApi().backend, {})
  assert.equal((await worker(aRequest('GET', '/v1/kv/a', REBOUND))).status, 403)
})

test('another origin is recognized with and without Sec-Fetch-Site', async () => {
  const verdict = judge()
  const proxied = { ...BROWSER, origin: 'http://ui.example' }
  for (const [expected, method, headers] of [
    ['origin', 'GET', { ...BROWSER, 'sec-fetch-site': 'cross-site' }],
    ['origin', 'POST', { ...BROWSER, 'sec-fetch-site': 'same-site', origin: 'http://127.0.0.1:3000' }],
    ['origin', 'POST', { ...BROWSER, origin: 'null' }],
    ['origin', 'POST', { ...BROWSER, origin: 'http://127.0.0.1:85' }],
    ['origin', 'POST', { ...proxied, 'content-type': 'text/plain; application/json' }],
    ['served', 'POST', { ...BROWSER, origin: 'http://127.0.0.1:8500' }],
    ['served', 'POST', { ...proxied, 'sec-fetch-site': 'same-origin' }],
    ['served', 'POST', { ...proxied, 'content-type': 'application/json; charset=utf-8' }],
    ['served', 'POST', { ...proxied, 'x-requested-with': 'fetch' }],
    ['served', 'PUT', proxied],
    ['served', 'DELETE', proxied],
    ['served', 'OPTIONS', CROSS_SITE],
    ['served', 'GET', { ...CROSS_SITE, 'x-forwarded-for': '10.0.0.1' }],
    ['served', 'PUT', { ...CROSS_SITE, connection: 'close' }],
    ['origin', 'POST', { ...CROSS_SITE, 'x-forwarded-for': '10.0.0.1' }],
    ['served', 'GET', { ...BROWSER, 'sec-fetch-site': 'none' }],
  ] as const)
    assert.equal(await verdict(headers, method), expected, `${method} ${JSON.stringify(headers)}`)
})

test('response_headers allows an origin, but no rebound name', async () => {
  const allowing = (origin: string) => judge({ responseHeaders: { 'access-control-allow-origin': origin } })
  const [one, any] = [allowing('http://App.example'), allowing('*')]
  assert.equal(await one({ ...CROSS_SITE, origin: 'http://app.example' }, 'POST'), 'served')
  assert.equal(await one({ ...BROWSER, 'sec-fetch-site': 'cross-site', referer: 'http://app.example/a' }), 'served')
  assert.equal(await one({ ...CROSS_SITE, origin: 'http://app.example.evil.example' }, 'POST'), 'origin')
  assert.equal(await any(CROSS_SITE, 'POST'), 'served')
  assert.equal(await any({ ...REBOUND, origin: `${EVIL}:8500` }, 'PUT'), 'host')
  assert.equal(await allowing('null')({ ...REBOUND, origin: 'null' }, 'PUT'), 'host')
})

test('a public name on loopback is refused to a browser, however its page disguises it, and to no other client', async () => {
  const verdict = judge()
  const { host } = REBOUND
  for (const headers of [
    { host, 'user-agent': BROWSER['user-agent'] },
    { ...REBOUND, 'user-agent': 'node', 'accept-language': '*' },
    { ...REBOUND, 'user-agent': 'Go-http-client/1.1', 'accept-language': '', 'accept-encoding': 'identity' },
    { ...REBOUND, 'x-forwarded-for': '10.0.0.1', 'x-forwarded-proto': 'https', referer: 'https://evil.example/' },
  ])
    assert.equal(await verdict(headers), 'host', JSON.stringify(headers))
  for (const headers of [
    { 'user-agent': 'Go-http-client/1.1', 'accept-encoding': 'gzip' },
    { 'user-agent': 'node', 'accept-language': '*', 'accept-encoding': 'gzip, deflate', 'sec-fetch-mode': 'cors' },
    { 'user-agent': 'Deno/2.1.4', 'accept-language': '*', 'accept-encoding': 'gzip,br' },
    { 'user-agent': 'Mozilla/5.0 (Windows NT; Windows NT 10.0; en-US) WindowsPowerShell/5.1.19041.1682' },
    { 'user-agent': 'python-requests/2.32.3', 'accept-encoding': 'gzip, deflate' },
    { ...BROWSER, 'sec-fetch-site': 'same-origin', referer: 'https://evil.example:8500/ui/' },
    { ...BROWSER, 'sec-fetch-site': 'same-origin' },
  ] as Headers[])
    assert.equal(await verdict({ ...headers, host }), 'served', JSON.stringify(headers))
  for (const from of ['::1', '::ffff:127.0.0.1', '127.0.1.1'])
    assert.equal(await verdict(REBOUND, 'GET', undefined, from), 'host', from)
  for (const from of ['10.0.0.1', '']) assert.equal(await verdict(REBOUND, 'GET', undefined, from), 'served', from)
})

test("addresses, private names and the agent's own names are not public", async () => {
  const isMachineName = (name: string) => name === 'box.example'
  const verdict = judge({ ownHosts: { names: ['ui.example', '.corp.example'], isMachineName } })
  const own = '10.0.0.1:9 [::1]:9 LOCALHOST. consul a.localhost host.docker.internal UI.example:80 a.corp.example'
  for (const host of [...own.split(' '), 'box.example.:8500'])
    assert.equal(await verdict({ ...BROWSER, host }), 'served', host)
  for (const host of '127.0.0.1.evil.example localhost.evil.example a.ui.example evilcorp.example a.notlocal'.split(
    ' ',
  ))
    assert.equal(await verdict({ ...BROWSER, host }), 'host', host)
})

test('only a token that resolves, with ACLs on, exempts a request', async () => {
  const accessors: Record<string, string | undefined> = {
    '': 'that of the default token',
    valid: 'valid',
    anonymous: ANONYMOUS_TOKEN_ID,
    'down-deny': DOWN_ACCESSOR,
    'down-allow': undefined,
  }
  const authorize = (secret: string) => {
    if (!(secret in accessors)) throw new ConsulError('acl-not-found')
    const accessor = accessors[secret]
    return { allowed: allowAll.allowed, all: true, ...(accessor && { accessor }) }
  }
  const verdict = judge({ authorize, acl: { enabled: true, defaultPolicy: 'allow' } })
  const withoutAcls = judge({ authorize })
  for (const [headers, refusal] of [
    [CROSS_SITE, 'origin'],
    [REBOUND, 'host'],
  ] as const) {
    const url = (secret: string) => `/v1/kv/a?token=${secret}`
    assert.equal(await verdict(headers, 'GET', url('valid')), 'served')
    assert.equal(await withoutAcls(headers, 'GET', url('valid')), refusal)
    assert.equal(await verdict(headers, 'GET', url('unknown')), 'ACL not found')
    for (const secret of ['', 'anonymous', 'down-deny', 'down-allow'])
      assert.equal(await verdict(headers, 'GET', url(secret)), refusal, secret)
  }
  assert.equal(await verdict(REBOUND, 'GET', '/v1/internal/ui/oidc-auth-methods'), 'served')
  assert.equal(await verdict(CROSS_SITE, 'POST', '/v1/acl/login'), 'origin')
})

/** Proxy selection follows Go's rules for HTTP_PROXY, HTTPS_PROXY and NO_PROXY. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Environment, makeProxySelector } from './proxies.ts'
import { parseUrl } from './url.ts'

function chosen(environment: Environment, url: string): string | undefined {
  return makeProxySelector(environment)(parseUrl(url))?.host
}

test('the scheme selects the variable, in upper or lower case', () => {
  const environment = { http_proxy: 'http://one.example:3128', HTTPS_PROXY: 'two.example:8443', https_proxy: 'three' }
  assert.equal(chosen(environment, 'http://a.example/'), 'one.example:3128')
  assert.equal(chosen(environment, 'https://a.example/'), 'two.example:8443')
  assert.equal(chosen({ https_proxy: 'two' }, 'http://a.example/'), undefined)
  assert.equal(chosen({ HTTP_PROXY: '', http_proxy: 'one' }, 'http://a.example/'), 'one')
  assert.equal(chosen({}, 'http://a.example/'), undefined)
  assert.throws(() => chosen({ HTTP_PROXY: 'one', REQUEST_METHOD: 'GET' }, 'http://a.example/'), /CGI environment/)
})

test('requests to localhost are never proxied', () => {
  for (const host of ['localhost', '127.0.0.1:8500', '127.9.9.9', '[::1]:80', '[::ffff:127.0.0.1]', ':8080']) {
    assert.equal(chosen({ HTTP_PROXY: 'one' }, `http://${host}/`), undefined, host)
  }
})

test('NO_PROXY matches hosts, networks, domains and ports', () => {
  const NO_PROXY =
    ' 10.1.0.0/16, 192.168.0.1:80,[2001:db8::1]:80,2001:db8:1::/48,corp.example,.sub.example,*.star.example,a.example:8080,,:90'
  const direct = [
    ...['10.1.2.3', '192.168.0.1', '[2001:db8::1]', '[2001:db8:1::5]:99', 'corp.example', 'x.corp.example:99'],
    ...['x.sub.example', 'x.star.example', 'A.example:8080', 'CORP.example'],
  ]
  const proxied = [
    ...['10.2.0.1', '192.168.0.1:81', '[2001:db8::2]', 'notcorp.example', 'sub.example', 'star.example'],
    ...['a.example', 'b.example:90'],
  ]
  const environment = { HTTP_PROXY: 'one', NO_PROXY }
  for (const host of direct) assert.equal(chosen(environment, `http://${host}/`), undefined, host)
  for (const host of proxied) assert.equal(chosen(environment, `http://${host}/`), 'one', host)
  assert.equal(chosen({ HTTP_PROXY: 'one', no_proxy: 'x,*' }, 'http://b.example/'), undefined)
})

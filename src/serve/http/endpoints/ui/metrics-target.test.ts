import assert from 'node:assert/strict'
import { test } from 'node:test'
import { targetOf } from './metrics-target.ts'

const target = (baseUrl: string, subpath: string, paths: string[] = []) => {
  const found = targetOf({ baseUrl, headers: [], paths }, subpath)
  return found && (found.isAllowed ? found.url : `not allowed: ${found.path}`)
}

test('the target stays under the base URL and within the allowlist', () => {
  const cases: [baseUrl: string, below: string, url: string | undefined, paths?: string[]][] = [
    ['http://m', 'api/v1/query', 'http://m/api/v1/query'],
    ['http://m/', 'api/v1/query', 'http://m/api/v1/query'],
    ['https://me:x@m:9090/some/prefix/', 'ok', 'https://me:x@m:9090/some/prefix/ok'],
    ['http://m', '', 'http://m/'],
    ['http://m/a', '', 'http://m/a'],
    // Double slashes and dot segments, after decoding.
    ['http://m/a', '//b/./c/', 'http://m/a/b/c'],
    ['http://m/a', 'b/../c', 'http://m/a/c'],
    ['http://m/a', '../ab', undefined],
    ['http://m/a', 'b/../../a/c', undefined],
    ['http://m', '..', undefined],
    // Remaining escapes and characters that could end the path are taken literally.
    ['http://m/a', '%2e%2e/b', 'http://m/a/%252e%252e/b'],
    ['http://m/a', 'b?c#d\\..', 'http://m/a/b%3Fc%23d%5C..'],
    ['http://m/a', '@evil/b c', 'http://m/a/@evil/b%20c'],
    // Full paths (Consul's code) and relative paths (Consul's docs).
    ['http://m/some/prefix', 'ok', 'http://m/some/prefix/ok', ['/some/prefix/ok']],
    ['http://m/some/prefix', 'ok', 'http://m/some/prefix/ok', ['/ok']],
    ['http://m/some/prefix', 'ok', 'not allowed: /some/prefix/ok', ['/some/other/ok']],
    ['http://m', 'api/v1/query/', 'http://m/api/v1/query', ['/api/v1/query']],
    ['http://m', 'api/v1/query/x', 'not allowed: /api/v1/query/x', ['/api/v1/query']],
    ['http://m', 'api/v1/status/config', 'not allowed: /api/v1/status/config', ['/api/v1/query']],
  ]
  for (const [baseUrl, subpath, url, paths] of cases)
    assert.equal(target(baseUrl, subpath, paths), url, `${baseUrl} ${subpath}`)
})

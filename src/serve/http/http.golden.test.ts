/**
 * Checks that our responses are a superset of Consul 1.8.7's: the same status, and every header and field with the same
 * value. Differences that come from 1.16.4 are listed below. test/interop/http/differential.test.ts compares with
 * 1.16.4 exactly.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { makeTestHttpApi } from '../../../test/support/http-api.ts'
import { comparable, GOLDEN_REQUESTS, type GoldenResponse, withSavedIds } from '../../../test/support/http-requests.ts'

type Golden = GoldenResponse & { asked: [method: string, url: string, body: string | null] }

const golden = JSON.parse(readFileSync(new URL('./testdata/consul-1.8.7.json', import.meta.url), 'utf8')) as Golden[]

/** Patterns for `METHOD url body`, each with what changed since 1.8.7. */
const CHANGED: readonly [RegExp, why: string][] = [
  [/^PUT \/v1\/agent\/check\/(pass|update)\/(nope)? /, 'an unknown check is 404 instead of 500'],
  [/^GET \/v1\/catalog\/node(-services)?\/n/, 'an unknown node has the index of the last deregistered node'],
  [/^PUT \/v1\/agent\/(check|service)\/deregister\/ /, 'an empty ID is 404'],
  [/^PUT \/v1\/kv\/a\/\/b /, 'a key with an empty segment is written instead of redirected'],
  [/^GET \/v1\/kv\/\?keys $/, 'a key with an empty segment is listed'],
  [/^PUT \/v1\/agent\/check\/register .*"ServiceID":"nope"/, 'an unknown service is 404'],
  [/^GET \/v1\/kv\/%2e%2e\//, 'a key does not redirect to another endpoint'],
]

test('the request table matches the recording', () => {
  const asked = GOLDEN_REQUESTS.map(({ method, url, body }) => [method, url, body ?? null])
  assert.deepEqual(
    asked,
    golden.map((entry) => entry.asked),
  )
})

test('our responses contain everything in those of 1.8.7', async () => {
  const api = makeTestHttpApi()
  const ids: Record<string, string> = {}
  const used = new Set<string>()
  const lost: string[] = []
  for (const [i, { method, url, body, headers, save }] of GOLDEN_REQUESTS.entries()) {
    const response = await api.request(method, withSavedIds(url, ids)!, { body, headers })
    if (save !== undefined) ids[save] = (JSON.parse(response.text) as { ID: string }).ID
    const lines: string[] = []
    for (let at = 0; at < response.headers.length; at += 2) {
      lines.push(`${response.headers[at]}: ${response.headers[at + 1]}`)
    }
    const { asked, ...before } = golden[i]!
    // The listener does not send the body of a HEAD response.
    const text = method === 'HEAD' ? '' : response.text
    const missing = describeLoss(before, comparable({ status: response.status, headers: lines, body: text }))
    if (missing === undefined) continue
    const name = asked.join(' ')
    const [, reason] = CHANGED.find(([pattern]) => pattern.test(name)) ?? []
    if (reason === undefined) lost.push(`${name}\n  ${missing}`)
    else used.add(reason)
  }
  assert.deepEqual(lost, [])
  assert.deepEqual(
    CHANGED.filter(([, reason]) => !used.has(reason)),
    [],
  )
})

/** Describes what the new response lacks. Error messages may differ. */
function describeLoss(before: GoldenResponse, now: GoldenResponse): string | undefined {
  if (before.status !== now.status) return `${before.status} ${before.body}, now ${now.status} ${now.body}`
  if (before.status >= 400) return undefined
  const header = before.headers.find((each) => !now.headers.includes(each))
  if (header !== undefined) return `${header}, now ${now.headers.join('; ')}`
  const [expected, actual] = [parsed(before.body), parsed(now.body)]
  return isSubset(expected, actual) ? undefined : `${before.body}, now ${now.body}`
}

function parsed(body: string): unknown {
  try {
    return JSON.parse(body.replace(/: N\b/g, ': "N"').replace(/: P\b/g, ': "P"'))
  } catch {
    return body
  }
}

function isSubset(expected: unknown, actual: unknown): boolean {
  if (typeof expected !== 'object' || expected === null || typeof actual !== 'object' || actual === null)
    return expected === actual
  if (Array.isArray(expected)) {
    return (
      Array.isArray(actual) &&
      actual.length === expected.length &&
      expected.every((each, i) => isSubset(each, actual[i]))
    )
  }
  return Object.entries(expected).every(([name, each]) => isSubset(each, (actual as Record<string, unknown>)[name]))
}

/**
 * What a program reads in the answers of Consul 1.8.7 it finds here too: the same status, and every header and every field
 * with its value, though there may be more of them. What 1.16.4 answers otherwise stands in the table below; its own answers
 * are compared word for word in test/interop/http/differential.test.ts.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { makeDoor } from '../../../test/support/http-api.ts'
import { comparable, filledIn, HTTP_QUESTIONS, type HttpAnswer } from '../../../test/support/http-requests.ts'

type Golden = HttpAnswer & { asked: [method: string, url: string, body: string | null] }

const golden = JSON.parse(readFileSync(new URL('./testdata/consul-1.8.7.json', import.meta.url), 'utf8')) as Golden[]

/** `METHOD url body`, and what changed. */
const CHANGED: readonly [RegExp, why: string][] = [
  [/^PUT \/v1\/agent\/check\/(pass|update)\/(nope)? /, 'a check that is not there is 404, where it was 500'],
  [/^GET \/v1\/catalog\/node(-services)?\/n/, 'a node that is not there has the index of the last one that went'],
  [/^PUT \/v1\/agent\/(check|service)\/deregister\/ /, 'so is an id that is none'],
  [/^PUT \/v1\/kv\/a\/\/b /, 'a key with an empty part is written, where a redirect lost it'],
  [/^GET \/v1\/kv\/\?keys $/, 'and it is listed'],
  [/^PUT \/v1\/agent\/check\/register .*"ServiceID":"nope"/, 'so is a service'],
  [/^GET \/v1\/kv\/%2e%2e\//, 'a key does not redirect to another endpoint'],
]

test('the table of requests is the one that was recorded', () => {
  const asked = HTTP_QUESTIONS.map(({ method, url, body }) => [method, url, body ?? null])
  assert.deepEqual(
    asked,
    golden.map((entry) => entry.asked),
  )
})

test('whoever read the answers of 1.8.7 finds in ours what was there', async () => {
  const door = makeDoor()
  const ids: Record<string, string> = {}
  const used = new Set<string>()
  const lost: string[] = []
  for (const [i, { method, url, body, headers, save }] of HTTP_QUESTIONS.entries()) {
    const response = await door.ask(method, filledIn(url, ids)!, { body, headers })
    if (save !== undefined) ids[save] = (JSON.parse(response.text) as { ID: string }).ID
    const lines: string[] = []
    for (let at = 0; at < response.headers.length; at += 2) {
      lines.push(`${response.headers[at]}: ${response.headers[at + 1]}`)
    }
    const { asked, ...before } = golden[i]!
    // The host leaves the body of an answer to HEAD unsent.
    const text = method === 'HEAD' ? '' : response.text
    const missing = lostOf(before, comparable({ status: response.status, headers: lines, body: text }))
    if (missing === undefined) continue
    const name = asked.join(' ')
    const [, why] = CHANGED.find(([pattern]) => pattern.test(name)) ?? []
    if (why === undefined) lost.push(`${name}\n  ${missing}`)
    else used.add(why)
  }
  assert.deepEqual(lost, [])
  assert.deepEqual(
    CHANGED.filter(([, why]) => !used.has(why)),
    [],
  )
})

/** What of an answer is no longer there. Of a refusal, its words may be others. */
function lostOf(before: HttpAnswer, now: HttpAnswer): string | undefined {
  if (before.status !== now.status) return `${before.status} ${before.body}, now ${now.status} ${now.body}`
  if (before.status >= 400) return undefined
  const header = before.headers.find((each) => !now.headers.includes(each))
  if (header !== undefined) return `${header}, now ${now.headers.join('; ')}`
  const [was, is] = [parsed(before.body), parsed(now.body)]
  return isWithin(was, is) ? undefined : `${before.body}, now ${now.body}`
}

function parsed(body: string): unknown {
  try {
    return JSON.parse(body.replace(/: N\b/g, ': "N"').replace(/: P\b/g, ': "P"'))
  } catch {
    return body
  }
}

function isWithin(was: unknown, is: unknown): boolean {
  if (typeof was !== 'object' || was === null || typeof is !== 'object' || is === null) return was === is
  if (Array.isArray(was)) {
    return Array.isArray(is) && is.length === was.length && was.every((each, i) => isWithin(each, is[i]))
  }
  return Object.entries(was).every(([name, each]) => isWithin(each, (is as Record<string, unknown>)[name]))
}

/** The audit log of an agent with ACLs: it records who made each request, and contains no secrets. */
import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { startTestAgent } from '../../../test/support/checked-agent.ts'
import { parseEvents } from '../../api/watching/follow-many.ts'
import type { Agent } from '../../testing.ts'

const ROOT = '5d3b1ca4-0f5f-4d5e-8b0a-7b4c0c3e2a11'
const UNKNOWN = '5d3b1ca4-0f5f-4d5e-8b0a-7b4c0c3e2a12'
const ANONYMOUS = '00000000-0000-0000-0000-000000000002'

interface Event {
  created_at: string
  event_type: string
  payload: {
    id: string
    type: string
    timestamp: string
    auth: { accessor_id: string; description?: string; create_time?: string }
    request: Record<string, string>
    response?: { status: string }
    stage: string
  }
}

suite('audit log', () => {
  let folder = ''
  let agent: Agent
  before(async () => {
    folder = mkdtempSync(join(tmpdir(), 'proconsul-audit-'))
    agent = await startTestAgent({
      config: {
        acl: { enabled: true, default_policy: 'deny', tokens: { initial_management: ROOT, agent: ROOT } },
        audit: {
          enabled: true,
          sink: { 'My sink': { type: 'file', format: 'json', path: join(folder, 'audit.json') } },
        },
      },
    })
  })
  after(async () => {
    await agent.stop()
    rmSync(folder, { recursive: true, force: true })
  })

  const send = (method: string, path: string, headers: Record<string, string> = {}) =>
    fetch(agent.http + path, { method, headers, ...(method === 'PUT' && { body: 'the value' }) })

  /** Returns the events for an endpoint, once its last request has completed. */
  async function events(endpoint: string, queryPart = ''): Promise<Event['payload'][]> {
    for (;;) {
      const text = readFileSync(join(folder, 'audit.json'), 'utf8')
      const all = text
        .split('\n')
        .filter(Boolean)
        .map((line) => JSON.parse(line) as Event)
      const found = all
        .map(({ payload }) => payload)
        .filter(({ request }) => request.endpoint === endpoint && (request.query ?? '').includes(queryPart))
      if (found.at(-1)?.stage === 'OperationComplete') {
        assert.ok(!text.includes(ROOT) && !text.includes(UNKNOWN) && !text.includes('the value'))
        return found
      }
      await new Promise((done) => setTimeout(done, 10))
    }
  }

  test('logs the start and completion of a request, with its token’s accessor', async () => {
    assert.equal(
      (await send('PUT', '/v1/kv/a?cas=0&dc=dc1', { 'X-Consul-Token': ROOT, 'User-Agent': 'me' })).status,
      200,
    )
    const [begin, end] = await events('/v1/kv/a')
    assert.deepEqual([begin!.stage, begin!.response, begin!.type], ['OperationStart', undefined, 'HTTPEvent'])
    assert.deepEqual(end!.response, { status: '200' })
    assert.equal(end!.auth.description, 'Initial Management Token')
    assert.match(end!.auth.accessor_id, /^[0-9a-f-]{36}$/)
    assert.match(end!.auth.create_time!, /^20\d\d-/)
    const { id, remote_addr: from, host, ...request } = end!.request
    assert.equal(id, begin!.request.id)
    assert.match(from!, /^127\.0\.0\.1:\d+$/)
    assert.equal(`http://${host}`, agent.http)
    assert.deepEqual(request, { operation: 'PUT', endpoint: '/v1/kv/a', query: 'cas=0&dc=dc1', user_agent: 'me' })
  })

  test('logs denied requests with their caller', async () => {
    await send('PUT', '/v1/kv/b')
    const [, anonymous] = await events('/v1/kv/b')
    assert.deepEqual([anonymous!.auth.accessor_id, anonymous!.response], [ANONYMOUS, { status: '403' }])
    await send('GET', `/v1/kv/c?token=${UNKNOWN}`)
    const [, unknown] = await events('/v1/kv/c')
    assert.deepEqual([unknown!.auth, unknown!.response], [{ accessor_id: '' }, { status: '403' }])
    assert.equal(unknown!.request.query, 'token=<hidden>')
  })

  /** @returns the first event of the stream */
  async function follow(url: string, query = '', headers: Record<string, string> = {}) {
    const response = await send('GET', `/v1/follow?url=${encodeURIComponent(url)}${query}`, headers)
    let text = ''
    for await (const chunk of response.body!.pipeThrough(new TextDecoderStream())) {
      text += chunk
      if (text.includes('\n\n')) break
    }
    return parseEvents(text).reads[0]!
  }

  test('each read of /v1/follow is logged with its own token and status', async () => {
    await send('PUT', '/v1/kv/followed/inner', { 'X-Consul-Token': ROOT })
    assert.equal((await follow(`/v1/kv/followed/?recurse&token=${ROOT}`)).Kind, 'value')
    const inner = (await events('/v1/kv/followed/')).at(-1)!
    assert.deepEqual([inner.auth.description, inner.response], ['Initial Management Token', { status: '200' }])

    assert.equal((await follow('/v1/agent/self')).Kind, 'failure')
    const refused = (await events('/v1/agent/self')).at(-1)!
    assert.deepEqual([refused.auth.accessor_id, refused.response], [ANONYMOUS, { status: '403' }])
  })

  test('the reads of /v1/follow use its token parameter', async () => {
    assert.equal((await follow('/v1/agent/host', `&token=${ROOT}`)).Kind, 'value')
    assert.equal((await events('/v1/agent/host')).at(-1)!.auth.description, 'Initial Management Token')
  })

  test('a token inside a followed URL is hidden, although the agent does not know it', async () => {
    for (const name of ['token', '%74oken']) await follow(`/v1/kv/nested?dc=dc1&${name}=${UNKNOWN}`)
    const { query } = (await events('/v1/follow', '74oken')).at(-1)!.request
    assert.equal(decodeURIComponent(query!), 'url=/v1/kv/nested?dc=dc1&%74oken=<hidden>')
  })

  test('hides secrets wherever they appear', async () => {
    await send('GET', `/v1/acl/info/${ROOT}?token=${ROOT}`, { 'User-Agent': `curl ${ROOT}` })
    await send('GET', `/v1/kv/with/${UNKNOWN}`, { 'X-Consul-Token': UNKNOWN })
    assert.equal((await events('/v1/acl/info/<hidden>'))[0]!.request.user_agent, 'curl hidden')
    assert.equal((await events('/v1/kv/with/hidden')).length, 2)
  })
})

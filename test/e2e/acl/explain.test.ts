/** `/v1/acl/explain`: who may call it, and for which tokens. Finding the deciding rule is tested in core/acl. */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { type AgentProcess, startAgentProcess } from '../../support/process.ts'

const ROOT = '11111111-2222-4333-8444-555555555555'
const RECOVERY = '22222222-2222-4333-8444-555555555555'
const [ACCESSOR, SECRET] = ['33333333-2222-4333-8444-555555555555', '44444444-2222-4333-8444-555555555555']

suite('explaining an ACL decision', () => {
  let agent: AgentProcess
  const explain = async (token: string, query: string) => {
    const { status, body } = await agent.http('GET', `/v1/acl/explain?${query}`, undefined, { 'X-Consul-Token': token })
    if (status !== 200) return `${status} ${body}`
    const { Allow, AccessorID, Reason } = JSON.parse(body)
    return [Allow, AccessorID, Reason.Kind, Reason.Name]
  }

  before(async () => {
    const tokens = `initial_management = "${ROOT}" agent = "${ROOT}" default = "${ROOT}" agent_recovery = "${RECOVERY}"`
    const acl = `acl { enabled = true default_policy = "deny" tokens { ${tokens} } }`
    agent = await startAgentProcess(['-dev', '-node=x', '-log-level=err', `-hcl=${acl}`])
    const body = JSON.stringify({ AccessorID: ACCESSOR, SecretID: SECRET, ServiceIdentities: [{ ServiceName: 'web' }] })
    assert.equal((await agent.http('PUT', '/v1/acl/token', body, { 'X-Consul-Token': ROOT })).status, 200)
  })
  after(() => agent?.kill())

  test("is allowed for the token's holder, and for tokens with acl:read", async () => {
    const expected = [true, ACCESSOR, 'service-identity', 'web']
    assert.deepEqual(await explain(SECRET, 'resource=service&access=write&name=web'), expected)
    assert.deepEqual(await explain(ROOT, `resource=service&access=write&name=web&accessor=${ACCESSOR}`), expected)
    assert.match(String(await explain(SECRET, `resource=acl&access=read&accessor=${ACCESSOR}`)), /^403 .*'acl:read'/)
  })

  test('works for the agent recovery token, which the agent resolves locally', async () => {
    const accessor = 'agent-recovery:x'
    assert.deepEqual(await explain(RECOVERY, 'resource=agent&access=write&name=x'), [true, accessor, 'agent', accessor])
    assert.deepEqual(await explain(RECOVERY, 'resource=key&access=read&name=a'), [false, accessor, 'agent', accessor])
  })

  test('rejects an unknown resource, access level or token', async () => {
    assert.match(String(await explain(ROOT, 'resource=x&access=read')), /^400 Invalid ACL resource requested: "x"/)
    assert.match(String(await explain(ROOT, 'resource=node&access=list')), /^400 Invalid access level/)
    assert.match(String(await explain('nobody', 'resource=node&access=read')), /^403 .*ACL not found/)
    assert.match(String(await explain(ROOT, 'resource=node&access=read&accessor=x')), /^500 .*UUID must be 36/)
  })
})

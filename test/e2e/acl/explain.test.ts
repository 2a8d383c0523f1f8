/** `/v1/acl/explain`: who may ask, and about which tokens. How the rule is found is tested in core/acl. */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { type AgentProcess, startAgentProcess } from '../../support/process.ts'

const ROOT = '11111111-2222-4333-8444-555555555555'
const RECOVERY = '22222222-2222-4333-8444-555555555555'
const [ACCESSOR, SECRET] = ['33333333-2222-4333-8444-555555555555', '44444444-2222-4333-8444-555555555555']

suite('why a token may do something', () => {
  let agent: AgentProcess
  const ask = async (token: string, asked: string) => {
    const { status, body } = await agent.http('GET', `/v1/acl/explain?${asked}`, undefined, { 'X-Consul-Token': token })
    if (status !== 200) return `${status} ${body}`
    const { Allow, AccessorID, Reason } = JSON.parse(body)
    return [Allow, AccessorID, Reason.Kind, Reason.Name]
  }

  before(async () => {
    const tokens = `initial_management = "${ROOT}" agent = "${ROOT}" default = "${ROOT}" agent_recovery = "${RECOVERY}"`
    const acl = `acl { enabled = true default_policy = "deny" tokens { ${tokens} } }`
    agent = await startAgentProcess(['-dev', '-node=x', '-log-level=err', `-hcl=${acl}`])
    const body = JSON.stringify({
      ...{ AccessorID: ACCESSOR, SecretID: SECRET },
      ServiceIdentities: [{ ServiceName: 'web' }],
    })
    assert.equal((await agent.http('PUT', '/v1/acl/token', body, { 'X-Consul-Token': ROOT })).status, 200)
  })
  after(() => agent?.kill())

  test('is told to whoever shows the token, and to those who may read tokens', async () => {
    const why = [true, ACCESSOR, 'service-identity', 'web']
    assert.deepEqual(await ask(SECRET, 'resource=service&access=write&name=web'), why)
    assert.deepEqual(await ask(ROOT, `resource=service&access=write&name=web&accessor=${ACCESSOR}`), why)
    assert.match(String(await ask(SECRET, `resource=acl&access=read&accessor=${ACCESSOR}`)), /^403 .*'acl:read'/)
  })

  test('of the agent’s own recovery token lies with the agent', async () => {
    const who = 'agent-recovery:x'
    assert.deepEqual(await ask(RECOVERY, 'resource=agent&access=write&name=x'), [true, who, 'agent', who])
    assert.deepEqual(await ask(RECOVERY, 'resource=key&access=read&name=a'), [false, who, 'agent', who])
  })

  test('of what there is not is refused', async () => {
    assert.match(String(await ask(ROOT, 'resource=x&access=read')), /^400 Invalid ACL resource requested: "x"/)
    assert.match(String(await ask(ROOT, 'resource=node&access=list')), /^400 Invalid access level/)
    assert.match(String(await ask('nobody', 'resource=node&access=read')), /^403 .*ACL not found/)
    assert.match(String(await ask(ROOT, 'resource=node&access=read&accessor=x')), /^500 .*UUID must be 36/)
  })
})

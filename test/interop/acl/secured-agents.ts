/** Starts secured agents with the same management token: Proconsul, and Consul if its binary is available. */
import { type AgentProcess, startAgentProcess } from '../../support/process.ts'
import { MANAGEMENT } from './random-permissions.ts'

const ARGS = ['-dev', '-node=x', '-log-level=err']
const OUR_ID = '-node-id=77777777-7777-4777-8777-777777777777'
const REAL_ID = '-node-id=99999999-9999-4999-8999-999999999999'

/** @param defaultPolicy with "deny", listing keys also requires the `list` permission */
export async function startSecured(defaultPolicy: 'allow' | 'deny', real: string | undefined): Promise<AgentProcess[]> {
  const tokens = `tokens { initial_management = "${MANAGEMENT}" agent = "${MANAGEMENT}" }`
  const lists = `enable_key_list_policy = ${defaultPolicy === 'deny'}`
  const args = [...ARGS, `-hcl=acl { enabled = true default_policy = "${defaultPolicy}" ${lists} ${tokens} }`]
  const starts = [startAgentProcess([...args, OUR_ID], { token: MANAGEMENT })]
  if (real !== undefined) {
    const theirs = [...args, REAL_ID, '-hcl=ports { grpc_tls = -1 }']
    starts.push(startAgentProcess(theirs, { command: real, token: MANAGEMENT }))
  }
  const settled = await Promise.allSettled(starts)
  const agents = settled.flatMap((start) => (start.status === 'fulfilled' ? [start.value] : []))
  if (agents.length === starts.length) {
    await Promise.all(agents.map(waitForAutopilot))
    return agents
  }
  await Promise.all(agents.map((agent) => agent.kill()))
  throw new Error('an agent did not start', { cause: settled.find(({ status }) => status === 'rejected') })
}

/** Resolves once autopilot has evaluated the servers; until then it reports no state. */
async function waitForAutopilot(agent: AgentProcess): Promise<void> {
  const headers = { 'X-Consul-Token': MANAGEMENT }
  while ((await agent.http('GET', '/v1/operator/autopilot/state', undefined, headers)).status !== 200) {
    await new Promise((done) => setTimeout(done, 50))
  }
}

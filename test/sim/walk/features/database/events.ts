/** What happens to the database. An event returns false if it does not apply, and otherwise has changed the model. */
import { BOUNDS_MS } from '../../bounds.ts'
import { reconfigure } from '../../lifecycle.ts'
import { raftServers } from '../../operator.ts'
import { RESTART_STEPS } from '../../steps/restart.ts'
import { deleteToken, type Token } from '../tokens.ts'
import type { Deployment } from './deployment.ts'
import { lostRoles } from './expectation.ts'
import { EVENT_MS, type Scenario } from './scenario.ts'

type Event = (scenario: Scenario) => Promise<boolean>
type Fields = Partial<Pick<Deployment, 'isRegistered' | 'isPassing' | 'isInMaintenance' | 'isPrimary' | 'version'>>

/** An agent without a change to report waits 3 s, 12 s and up to 5 s. */
const IDLE_REPORT_MS = 20_000

export const EVENTS: Record<string, Event> = {
  fail: (scenario) => change(scenario, { isPassing: false }, (it) => it.applyHealth()),
  recover: (scenario) => change(scenario, { isPassing: true }, (it) => it.applyHealth()),
  demote: (scenario) => retag(scenario, { isPrimary: false }),
  promote: (scenario) => retag(scenario, { isPrimary: true }),
  upgrade: (scenario) => retag(scenario, { version: scenario.deployment.version === 'v1' ? 'v2' : 'v1' }),
  // As in Consul, the token of this request would also register an instance whose own token is too narrow.
  maintenance: async (scenario) =>
    !scenario.deployment.isDenied &&
    change(scenario, { isInMaintenance: !scenario.deployment.isInMaintenance }, (it) => it.applyMaintenance()),
  deregister: async (scenario) =>
    canRegister(scenario) && change(scenario, { isRegistered: false }, (it) => it.register()),
  'node-fails': (scenario) => setNodeCheck(scenario, false),
  'node-recovers': (scenario) => setNodeCheck(scenario, true),
  async revoke(scenario) {
    const { deployment } = scenario
    if (!(await revoke(scenario, deployment.serviceToken))) return false
    scenario.syncsHealth = !deployment.has('no-agent-token') && !deployment.has('narrow-agent-token')
    return true
  },
  'revoke-agent': (scenario) => revoke(scenario, scenario.deployment.agentToken),
  /** Another service of the agent changes, so that the agent tries to sync. */
  async sync(scenario) {
    const { walk, agent } = scenario
    await walk.send(agent, 'PUT /v1/agent/service/register', { Name: 'cron', Tags: [walk.model.unique('run')] })
    await scenario.changed(IDLE_REPORT_MS - EVENT_MS)
    return true
  },
  restart: async ({ walk, agent, deployment }) =>
    !deployment.hasUnwrittenFile && (await RESTART_STEPS.restart!.take(walk, [agent.id])) === undefined,
  async reboot(scenario) {
    const { deployment, situation } = scenario
    const hasUnsyncedTags = situation.listed.some(({ tags }) => tags.join() !== situation.wanted.tags.join())
    // An agent that remembers a lost role keeps its own tags.
    scenario.hasUnknownTags ||= deployment.adoptsTagsAtStart && hasUnsyncedTags && lostRoles(situation).length === 0
    scenario.excuse(BOUNDS_MS.start)
    await reconfigure(scenario.walk, scenario.agent, 'kill')
    return true
  },
  elect: async ({ walk }) => (await walk.send(walk.server, 'POST /v1/operator/raft/transfer-leader')).status === 200,
  async 'consul-leads'({ walk, situation }) {
    situation.hasReports = false
    walk.driver.ignoreReports?.(true)
    const consul = walk.model.reachable('server').find(({ version }) => version === 'consul')
    const successor = consul && (await raftServers(walk)).find(({ Node, Leader }) => Node === consul.name && !Leader)
    await walk.send(walk.server, `POST /v1/operator/raft/transfer-leader?id=${successor?.ID ?? ''}`)
    return true
  },
}

async function change(
  scenario: Scenario,
  fields: Fields,
  apply: (it: Deployment) => Promise<boolean>,
): Promise<boolean> {
  const { deployment } = scenario
  const isNew = Object.entries(fields).some(([key, value]) => deployment[key as keyof Fields] !== value)
  if (!isNew || !deployment.isRegistered) return false
  if (!(await apply(Object.assign(deployment, fields)))) scenario.isUnknown = true
  return true
}

/** An agent refuses a token that is deleted or too narrow. */
const canRegister = ({ isRevoked, deployment }: Scenario) => !isRevoked && !deployment.isDenied

async function retag(scenario: Scenario, fields: Fields): Promise<boolean> {
  const isRoleChange = 'isPrimary' in fields
  const needsNoToken = isRoleChange && scenario.deployment.has('conditional')
  return (needsNoToken || canRegister(scenario)) && change(scenario, fields, (it) => it.applyTags({ isRoleChange }))
}

async function setNodeCheck(scenario: Scenario, isPassing: boolean): Promise<boolean> {
  const { walk, agent, deployment } = scenario
  if (!deployment.hasNodeCheck || deployment.isNodeCheckPassing === isPassing) return false
  deployment.setNodeCheck(isPassing)
  agent.hasFailingCheck = !isPassing && !deployment.isNodeCheckDenied
  // A report ignores a node check that the catalog lacks, also where a local alias follows it.
  if (deployment.isNodeCheckDenied && deployment.has('alias')) scenario.situation.hasReports = false
  scenario.hasNodeFailed ||= agent.hasFailingCheck
  walk.deadlines.changed(EVENT_MS)
  return true
}

async function revoke(scenario: Scenario, token: Token | undefined): Promise<boolean> {
  if (token === undefined || scenario.isRevoked) return false
  await deleteToken(scenario.walk, token)
  scenario.isRevoked = true
  return true
}

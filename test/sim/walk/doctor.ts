/** `consul doctor` must agree with the model: it finds what the judges find, and otherwise only what the plan has done. */
import type { Finding } from '../../../src/tools/doctor/finding.ts'
import { runDoctor } from '../agents/doctor.ts'
import { isReceiverDown } from './features/notifications.ts'
import { explainsCopyFinding } from './features/sites/scene.ts'
import type { Agent } from './model.ts'
import type { Action } from './plan.ts'
import type { Walk } from './walk.ts'

/** How long a finding may outlast its cause: doctor reads the recent log, and the WAN settles after the LAN. */
const LINGER_MS = 60_000
const ROUND_MS = 15_000
const STEPS_WITH_OTHER_CLUSTER = ['visit', 'misjoin', 'stray-server']

/** By check: whether the plan has left the cluster so that the finding is true. */
const IS_TRUE: Partial<Record<string, (walk: Walk, finding: Finding, at: Agent) => boolean>> = {
  insecure: ({ plan }) => !plan.features.includes('enrolled'),
  'server-count': ({ model }) => model.reachable('server').length === 2,
  'server-down': namesOnlyAbsent,
  'failed-nodes': namesOnlyAbsent,
  federation: (walk, finding) =>
    walk.model.agents.some(({ role, isReachable }) => role === 'remote' && !isReachable) ||
    namesReplacedRemote(walk, finding),
  'kv-replication': (walk, { Summary }) => explainsCopyFinding(walk, Summary),
  maintenance: (_walk, _finding, at) => at.isInMaintenance,
  notifications: (walk, { Summary }) => isReceiverDown(walk) && Summary.includes('status 503'),
  services: (walk, finding, at) =>
    namesNoHealthyService(walk, finding) || (at.api.includes('dead') && finding.Summary.includes('keeps api on')),
  'service-removed': namesNoHealthyService,
  'other-cluster': ({ plan }) => plan.actions.some(meetsOtherCluster),
  'set-aside': ({ model }, { Summary }) =>
    model.agents.some(
      ({ name, directory, strayDirectory }) =>
        directory === strayDirectory && Summary.startsWith(`${name} has set aside`),
    ),
  versions: ({ model }) => new Set(model.reachable('server').map(({ version }) => version)).size > 1,
}

/** A vacated address may still be in a `retry_join`, which then leads to the server of the second datacenter. */
function meetsOtherCluster([step, id, ...changes]: Action): boolean {
  return STEPS_WITH_OTHER_CLUSTER.includes(step) || (id === 'w1' && changes.includes('used-address'))
}

function namesNoHealthyService({ model }: Walk, { Summary }: Finding): boolean {
  return / instance of /.test(Summary) && !model.healthy().some(({ service }) => Summary.includes(` ${service} `))
}

/** Nothing links a server to a successor with another name, ID and address, so it stays a failed member of the WAN. */
function namesReplacedRemote({ plan, model }: Walk, { Summary, Remedy }: Finding): boolean {
  const changes = plan.actions.filter(([step, id]) => step === 'start' && id === 'w1').flat()
  const hasMoved = changes.includes('new-address') || changes.includes('used-address')
  const namesSuccessor = model.reachable('remote').some(({ name }) => Summary.includes(` ${name}.dc2`))
  const isReplaced = hasMoved && changes.includes('new-name') && changes.includes('empty')
  return isReplaced && !namesSuccessor && Remedy!.includes('force-leave -wan')
}

function namesOnlyAbsent({ model }: Walk, { Severity, Summary }: Finding): boolean {
  const words = Summary.split(/[ ,]/)
  return Severity === 'warning' && !model.reachable('server', 'client').some(({ name }) => words.includes(name))
}

/** The findings at an agent for which the model has no reason. */
async function surprisesAt(walk: Walk, agent: Agent): Promise<Finding[]> {
  const { Findings } = await runDoctor((method, path, body) => walk.send(agent, `${method} ${path}`, body), walk.driver)
  return Findings.filter((finding) => !IS_TRUE[finding.Check]?.(walk, finding, agent))
}

async function firstSurprise(walk: Walk, agents: readonly Agent[]): Promise<string | undefined> {
  for (const agent of agents) {
    const [first] = await surprisesAt(walk, agent)
    if (first) return `doctor at ${agent.id} finds ${first.Check}: ${first.Summary} [${first.Evidence.join('; ')}]`
  }
  return undefined
}

/** Call when the cluster has settled. It asks the server and the client agent that were the last to become ready. */
export async function expectNoSurprise(walk: Walk): Promise<void> {
  const latest = (role: Agent['role']) =>
    walk.model
      .reachable(role)
      .sort((a, b) => a.readyAt - b.readyAt)
      .slice(-1)
  const dueAt = Math.max(walk.now, walk.deadlines.settledAt) + LINGER_MS
  for (; !walk.isOver; await walk.driver.sleep(ROUND_MS)) {
    const isDue = walk.now >= dueAt
    const surprise = await firstSurprise(walk, [...latest('server'), ...latest('client')])
    if (surprise === undefined) return
    if (isDue) return walk.fail('doctor', surprise)
    walk.note(`  settling: ${surprise}`)
  }
}

/** Call when a judge has found a lasting problem. */
export async function secondOpinion(walk: Walk): Promise<string> {
  return (await firstSurprise(walk, walk.model.reachable('server', 'client', 'remote'))) ?? 'doctor finds nothing'
}

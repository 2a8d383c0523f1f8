/**
 * Carries out a plan (plan.ts). A failure brings Consul back, unless a server has opened its Raft log: it may then have
 * voted, and Consul's data would not know of that.
 */
import { realpathSync } from 'node:fs'
import type { RuntimeConfig } from '../../agent/config/runtime.ts'
import { messageOf } from '../../base/message-of.ts'
import type { Millis } from '../../base/text/units.ts'
import { fail } from '../../cli/command.ts'
import { asUser, startHelpersAhead } from '../as-user/run.ts'
import { describePlan, wayBack } from './describe.ts'
import { convertData, giveNewDir, inspectOldData, moveNewDirAside } from './directories.ts'
import { saveConsul, stageProconsul, unstageProconsul } from './executable.ts'
import type { Facts, Launch, Plan, Request, TakeOverRecord } from './facts.ts'
import * as files from './files.ts'
import { guardEarlierTakeOvers } from './guard.ts'
import { type Health, healthOnceStarted, openHealth } from './health.ts'
import { inspect } from './inspect.ts'
import { loadAgentConfig } from './launch.ts'
import { noteRunningUnits, restoreUnits, startRelatedUnits } from './other-units.ts'
import { stagedExecutable } from './paths.ts'
import { decide } from './plan.ts'
import { saveUnit, writeRecord } from './record.ts'
import { preventVote, rollBack } from './roll-back.ts'
import { awaitHealthy, hold, kill, start } from './service.ts'
import type { Session } from './session.ts'
import { isSystemdRunning, systemctl } from './systemd.ts'
import { trialFailure } from './trial.ts'
import { awaitTurn, SPARING_SERVERS_MIN } from './turn.ts'

/** Those of `asUser`: the data is converted and inspected, and a server's is also marked and guarded. */
const TASKS_WHILE_STOPPED = { client: 2, server: 4 }
/** A Consul leader may take this long to replicate again to a server that has been down. */
const SERVER_SETTLE_MS: Millis = 10_000
const SETTLE_MS: Millis = 2_000

export async function takeOver(session: Session, unit: string, request: Request, isDryRun: boolean): Promise<number> {
  const { io } = session
  // The unit's files must be what the next start uses.
  if (!isDryRun && isSystemdRunning()) await systemctl('daemon-reload')
  if (!isDryRun) await guardEarlierTakeOvers(io)
  const facts = await inspect(unit, request, session.host)
  const decision = decide(facts, session.force)
  if (decision.kind === 'refuse') return fail(io, refusal(decision.reasons))
  const { record, launch } = facts
  if (decision.kind === 'take-over') {
    if (launch === undefined) return fail(io, refusal(['the arguments of the agent are unknown']))
    return begin(session, { ...facts, launch }, decision.plan, isDryRun)
  }
  if (record === undefined) return 1
  io.out(
    decision.kind === 'resume'
      ? `An earlier take-over has converted the data into ${record.plan.newDir}. This one only starts Proconsul there.`
      : 'An earlier take-over was interrupted before Proconsul started. This one undoes it, and begins again.',
  )
  if (isDryRun) return 0
  const current = { ...record, units: await noteRunningUnits(record) }
  if (decision.kind === 'resume') return finish(session, current)
  await rollBack(session, current)
  return takeOver(session, unit, request, false)
}

function refusal(reasons: readonly string[]): string {
  if (reasons.length === 1) return `Nothing was changed: ${reasons[0]}`
  return `Nothing was changed:\n${reasons.map((reason) => `  - ${reason}`).join('\n')}`
}

type Subject = Facts & { launch: Launch }

async function begin(session: Session, facts: Subject, plan: Plan, isDryRun: boolean): Promise<number> {
  const { io, signal } = session
  io.out(describePlan(plan))
  for (const warning of plan.warnings) io.err(`Warning: ${warning}`)
  const config = await loadAgentConfig(facts.launch, plan.owner, session.host)
  const health = await openHealth(session, config)
  let record: TakeOverRecord | undefined
  using cleanUp = new DisposableStack()
  try {
    const servers = await checkConsul(session, plan, health, isDryRun)
    await checkProconsul(session, facts, plan, config)
    if (isDryRun) {
      io.out('All checks have passed. Nothing was changed.')
      return 0
    }
    const { args, env, workingDirectory } = facts.launch
    const launch = { args, workingDirectory, env: { CONSUL_INTRO_TOKEN: env.CONSUL_INTRO_TOKEN ?? '' } }
    await prepare(session, plan)
    const begun: TakeOverRecord = { phase: 'preparing', plan, otherServers: [], launch, convertedChangeAt: 0 }
    record = { ...begun, units: await noteRunningUnits(begun) }
    await writeRecord(record)
    await saveUnit(plan.unit, facts.service.text)
    await stageProconsul(plan)
    ;(await giveNewDir(plan)).close()
    await hold(plan)
    // The other agents soon declare a stopped node failed.
    cleanUp.use(await startHelpersAhead(plan.isServer ? TASKS_WHILE_STOPPED.server : TASKS_WHILE_STOPPED.client))
    if (health.servers !== undefined && plan.consulPid !== undefined) await awaitTurn(session, health.servers, servers)
    signal.throwIfAborted()
    await kill(plan)
    if (plan.consulPid !== undefined) io.out('Stopped Consul.')
    const otherServers = (await convert(session, plan)).filter((address) => address !== health.servers?.self)
    if (plan.isServer) await asUser(plan.owner, 'markUnstarted', plan.newDir)
    record = { ...record, otherServers, convertedChangeAt: (await inspectOldData(plan)).changedAt }
    await writeRecord({ ...record, phase: 'switched' })
  } catch (error) {
    const reason = signal.aborted ? 'it was interrupted' : messageOf(error)
    return record === undefined ? fail(io, refusal([reason])) : abandon(session, record, reason)
  } finally {
    health.close()
  }
  return await finish(session, { ...record, phase: 'switched' })
}

/**
 * Only what works under Consul can show that Proconsul works.
 * @returns the addresses of the servers, if this is a running one
 */
async function checkConsul(session: Session, plan: Plan, health: Health, isDryRun: boolean): Promise<string[]> {
  const { io, force } = session
  const { servers } = health
  if (plan.consulPid === undefined) return []
  try {
    const problem = servers === undefined ? await health.problem() : undefined
    if (problem !== undefined) throw new Error(problem)
    if (servers === undefined) return []
    const addresses = await servers.addresses()
    if (!addresses.includes(servers.self)) throw new Error(`${servers.self} is not one of the Raft peers`)
    const canSpare = addresses.length >= SPARING_SERVERS_MIN
    if (!canSpare) io.err('Warning: with fewer than three servers, the cluster is unavailable until Proconsul runs.')
    // A real run waits for this.
    const obstacle = canSpare && isDryRun ? await servers.obstacle(addresses) : undefined
    if (obstacle !== undefined) throw new Error(obstacle)
    return addresses
  } catch (error) {
    const hint =
      servers === undefined ? 'If its API needs other settings, pass -client-cert and -client-key, or -http-addr. ' : ''
    if (!force) throw new Error(`Consul is not ready: ${messageOf(error)}. ${hint}To go on anyway, pass -force`)
    io.err(`Warning: Consul is not ready: ${messageOf(error)}`)
    return []
  }
}

/** Leaves nothing behind. */
async function checkProconsul(session: Session, facts: Subject, plan: Plan, config: RuntimeConfig): Promise<void> {
  if (!plan.hasSystemd) return
  const { newDir, owner, install, executable } = plan
  const program = install === undefined ? executable : stagedExecutable(executable)
  const directory = await giveNewDir(plan)
  let scratch: string | undefined
  try {
    await stageProconsul(plan)
    scratch = await asUser(owner, 'makeScratchDir', newDir)
    const failure = await trialFailure({ ...facts, plan, config, program, dataDir: scratch })
    if (failure === undefined) return
    const reason = `Proconsul would not start in ${plan.unit}: ${failure}`
    if (!session.force) throw new Error(`${reason}\nTo go on anyway, pass -force`)
    session.io.err(`Warning: ${reason}`)
  } finally {
    try {
      await unstageProconsul(plan)
      if (scratch !== undefined) await asUser(owner, 'removeScratchDir', scratch)
    } finally {
      directory.undo()
      directory.close()
    }
  }
}

/** These changes need no undoing, since the service runs Consul as before. */
async function prepare({ io }: Session, plan: Plan): Promise<void> {
  await saveConsul(plan)
  if (plan.install === undefined) files.pinConsul(plan)
  // Proconsul then refuses to start on a server's old directory, instead of starting empty on the new one.
  await files.unsetDataDir(plan)
  if (plan.movesNewDirAside)
    io.out(`Moved the previous Proconsul data from ${plan.newDir} to ${await moveNewDirAside(plan)}`)
}

/** @returns the addresses of the servers in the data */
async function convert({ io, signal }: Session, plan: Plan): Promise<string[]> {
  const { registrations, servers } = await convertData(plan, { signal, print: io.out })
  for (const { name, why } of registrations.unreadable)
    io.err(`Warning: left out ${name}, which cannot be read: ${why}`)
  io.out(`Converted ${plan.oldDir} into ${plan.newDir}.`)
  return servers
}

/** Can be run again. */
async function finish(session: Session, record: TakeOverRecord): Promise<number> {
  const { io, signal } = session
  const { plan, units = { all: [], related: [] } } = record
  try {
    await files.switchToProconsul(plan)
    await start(plan)
    await startRelatedUnits(plan, units)
    if (!plan.wasEnabled) await enable(session, plan)
    if (plan.hasSystemd) await awaitProconsul(session, record)
    await restoreUnits(io, plan, units)
    await writeRecord({ ...record, phase: 'done', units: undefined })
  } catch (error) {
    const reason = messageOf(error)
    const again = 'Correct the cause, and run this command again, which does not convert the data a second time.'
    // If the marker cannot be read, the server may have voted.
    const hasNotVoted = plan.isServer && (await preventVote(plan).catch(() => false))
    if (hasNotVoted)
      return abandon(session, record, signal.aborted ? 'it was interrupted' : `Proconsul has not started: ${reason}`)
    if (signal.aborted) return fail(io, 'Interrupted while Proconsul was starting. Run this command again to finish.')
    if (!plan.isServer) return abandon(session, record, `Proconsul is not healthy: ${reason}`)
    return fail(
      io,
      `Proconsul is not healthy: ${reason}\n\nThis server may have voted, so Consul was not started again. ${again}\n${wayBack(plan)}`,
    )
  }
  io.out(`${plan.unit} now ${plan.hasSystemd ? 'runs' : 'starts'} Proconsul on ${plan.newDir}.\n${wayBack(plan)}`)
  return 0
}

async function enable({ io }: Session, { unit }: Plan): Promise<void> {
  await systemctl('enable', '--quiet', unit).catch((error: unknown) => io.err(`Warning: ${messageOf(error)}`))
}

async function awaitProconsul(session: Session, { plan, launch, otherServers }: TakeOverRecord): Promise<void> {
  const opened = healthOnceStarted(session, launch, plan.owner)
  let lacksQuorum = false
  async function problem(): Promise<string | undefined> {
    // With -force, a client agent may have no API that this command can reach, or no servers.
    if (session.force && !plan.isServer) return undefined
    const health = await opened.get()
    const found = await health.problem()
    // If all servers were stopped for the migration, the first ones cannot have a leader.
    const mayLackQuorum = found !== undefined && (plan.consulPid === undefined || session.force)
    lacksQuorum = mayLackQuorum && (await health.servers?.lackQuorum()) === true
    return lacksQuorum ? undefined : found
  }
  const settleMs = otherServers.length > 0 ? SERVER_SETTLE_MS : SETTLE_MS
  const expected = { product: 'proconsul', dataDir: realpathSync(plan.newDir), problem, settleMs } as const
  await awaitHealthy(session, plan.unit, expected).finally(opened.close)
  if (lacksQuorum) session.io.err('Warning: there is no leader until a majority of the servers runs.')
}

async function abandon(session: Session, record: TakeOverRecord, reason: string): Promise<number> {
  const { io } = session
  io.err(`The take-over has failed: ${reason}`)
  try {
    await rollBack(session, record)
  } catch (error) {
    return fail(io, `Consul could not be restored: ${messageOf(error)}\nCorrect the cause, and run this command again.`)
  }
  return fail(io, record.plan.consulPid === undefined ? 'Consul is stopped, as before.' : 'Consul runs as before.')
}

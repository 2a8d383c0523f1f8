/** `consul migrate go-back`: returns a service that was taken over to Consul. It can be run again if it is interrupted. */
import { existsSync } from 'node:fs'
import type { RuntimeConfig } from '../../agent/config/runtime.ts'
import { messageOf } from '../../base/message-of.ts'
import { splitHostPort } from '../../base/net/host-port.ts'
import { escapeControlsInLines } from '../../base/text/controls.ts'
import type { Millis } from '../../base/text/units.ts'
import { fail } from '../../cli/command.ts'
import { fileIdOf } from '../../host/consul-data/process-files.ts'
import { asUser } from '../as-user/run.ts'
import { formatFindings } from '../migrate/rollback/finding.ts'
import { wayBack } from './describe.ts'
import { oldUserOf } from './directories.ts'
import { leadsThrough } from './executable.ts'
import type { Plan, TakeOverRecord } from './facts.ts'
import * as files from './files.ts'
import { runsConsul } from './guard.ts'
import { healthOnceStarted } from './health.ts'
import { findLaunch, loadAgentConfig } from './launch.ts'
import { noteRunningUnits } from './other-units.ts'
import { savedExecutable } from './paths.ts'
import { readRecord, removeRecord, writeRecord } from './record.ts'
import { preventVote, rollBack, startConsul, stopProconsul } from './roll-back.ts'
import { checkBeforeRollback, type RollbackCheck } from './rollback-check.ts'
import type { Servers } from './servers.ts'
import { release } from './service.ts'
import type { Session } from './session.ts'
import { readService, runProgram } from './systemd.ts'
import { awaitTurn } from './turn.ts'

const DIAL_MS: Millis = 3_000
const REMOVAL_NEEDS = 'That needs a leader, and with ACLs a token with operator:write'
const ignore = () => undefined

/** What a server starts with: nothing, so that it gets the state from the others, or Consul's last data. */
export type ServerData = 'empty' | 'old'

/** @param isDryRun ends after the checks that change nothing */
export async function goBack(
  session: Session,
  name: string,
  data: ServerData | undefined,
  isDryRun: boolean,
): Promise<number> {
  const { io } = session
  const service = await readService(name)
  const record = readRecord(service.unit)
  if (record === undefined)
    return fail(io, `No take-over of ${service.unit} is on record. See: consul help guides/migrate going-back`)
  const { plan } = record
  if (isDryRun && record.phase === 'preparing') {
    io.out('The take-over was interrupted, and would be undone. Nothing was changed.')
    return 0
  }
  const hasNotVoted = !isDryRun && record.phase === 'switched' && plan.isServer && (await preventVote(plan))
  if (record.phase === 'preparing' || hasNotVoted) {
    await rollBack(session, { ...record, units: await noteRunningUnits(record) })
    io.out('The interrupted take-over is undone.')
    return 0
  }
  // An earlier run may have got as far as starting Consul.
  const isConsul = await runsConsul(plan)
  if (plan.isServer && data === undefined && !isConsul) return fail(io, `A server needs -data.\n${wayBack(plan)}`)
  const found = await findLaunch(service, undefined)
  const launch = found === undefined || (await isWrapper(plan, found.executable)) ? record.launch : found
  // The records of 0.6.0 lack the groups that the unit adds.
  const user = found?.owner?.uid === plan.owner.uid ? { ...found.owner, ...plan.owner } : plan.owner
  const health = healthOnceStarted(session, launch, user)
  const problem = async () => (await health.get()).problem()
  let staysStopped = false
  let units = await noteRunningUnits(record)
  try {
    // A client agent whose API this command cannot use now would seem unhealthy afterwards too.
    const canAsk = plan.isServer || (await problem().catch(() => false)) !== false
    if (!isConsul) {
      if (found !== undefined) await checkExecutable(plan, found.executable)
      const validated = await validate(record, await asUser(user, 'configuredPaths', launch))
      const getsState = plan.isServer && data === 'empty'
      await report(session, { record, launch, user, validated, health: getsState ? health.get : undefined })
      if (plan.isServer && data === 'old') {
        const servers = await health.get().then(({ servers }) => servers, ignore)
        staysStopped = !(await checkAllStopped(session, record, servers)).isAlone
      }
      const servers = getsState ? (await health.get()).servers : undefined
      if (servers !== undefined) {
        const cluster = await findCluster(record, await loadAgentConfig(launch, user, session.host), servers)
        await (isDryRun ? checkRetirement(cluster, servers) : retire(session, cluster, servers))
      }
    }
    if (isDryRun) {
      io.out(`${plan.unit} would return to Consul on ${plan.oldDir}. Nothing was changed.`)
      return 0
    }
    if (!isConsul) {
      // The wait for this server's turn may have been long.
      units = await noteRunningUnits(record)
      await writeRecord({ ...record, units })
      await stopProconsul(session, plan)
      const startsEmpty = plan.isServer && data === 'empty'
      const aside = startsEmpty ? await asUser(oldUserOf(plan), 'setRaftAside', plan.oldDir) : undefined
      if (aside !== undefined) io.out(`Moved ${plan.oldDir}/raft to ${aside}`)
    }
    await files.switchToConsul(plan)
    if (staysStopped) await release(plan)
    else await startConsul(session, plan, units, async () => (session.force || !canAsk ? undefined : problem()))
    await removeRecord(plan.unit)
  } finally {
    health.close()
  }
  io.out(`${plan.unit} is Consul on ${plan.oldDir} again. Proconsul's data in ${plan.newDir} is kept.`)
  if (staysStopped) io.out(`It is stopped. Once all servers have gone back, start each: systemctl start ${plan.unit}`)
  return 0
}

/** The unit does not show the arguments that a wrapper adds. */
async function isWrapper(plan: Plan, started: string): Promise<boolean> {
  if (leadsThrough(started, plan.executable)) return false
  return ['script', 'other'].includes(await asUser(plan.owner, 'identifyProgram', started))
}

/** Only the recorded executable becomes Consul again, and the unit may have been pointed at another since. */
async function checkExecutable(plan: Plan, started: string): Promise<void> {
  if (leadsThrough(started, plan.executable)) return
  // The unit then gets the saved Consul mounted over the file behind all links.
  if (files.needsPin(plan) && files.mayPin(plan) && fileIdOf(started) === fileIdOf(plan.executable)) return
  if ((await asUser(plan.owner, 'identifyProgram', started)) !== 'proconsul') return
  throw new Error(
    `${plan.unit} starts ${started}, which would stay Proconsul: make that path a link to ${plan.executable}`,
  )
}

/** @returns the output of the saved Consul's `validate`, or undefined without configuration files */
async function validate(
  { plan }: TakeOverRecord,
  { configPaths, format }: { configPaths: readonly string[]; format: string },
): Promise<string | undefined> {
  const saved = savedExecutable(plan.executable)
  if (!existsSync(saved)) throw new Error(`Consul's executable is missing: install it as ${saved}`)
  if (!existsSync(plan.oldDir)) throw new Error(`Consul's data directory ${plan.oldDir} is missing`)
  if (configPaths.length === 0) return undefined
  const flags = format === '' ? [] : [`-config-format=${format}`]
  return runProgram(saved, ['validate', ...flags, ...configPaths], plan.owner).catch(messageOf)
}

/** Prints what Consul would reject or lose, and throws if no agent would run afterwards. */
async function report(session: Session, check: RollbackCheck): Promise<void> {
  const { findings, isFatal } = await checkBeforeRollback(session, check)
  if (session.signal.aborted) throw new Error('it was interrupted, and nothing was changed')
  if (findings.length > 0) session.io.out(`${formatFindings(findings)}\n`)
  if (check.validated?.includes('invalid config key'))
    throw new Error(`the configuration has keys that Consul lacks: ${escapeControlsInLines(check.validated)}`)
  if (isFatal && !session.force)
    throw new Error('Consul would not run, so nothing was changed. See: consul help guides/migrate going-back')
}

/** The addresses of the servers, from the first that responds. */
async function findServers({ otherServers }: TakeOverRecord, servers: Servers): Promise<[string, string[]] | []> {
  for (const address of [servers.self, ...otherServers]) {
    const addresses = await servers.addresses(address).catch(() => [])
    if (addresses.length > 0) return [address, addresses]
  }
  return []
}

/**
 * With its old data, this server would have forgotten votes and writes that the others count on.
 * @param servers undefined if the configuration is gone while the unit is stopped
 * @returns whether the running server has confirmed that it is the only one; servers may have joined since the record
 */
async function checkAllStopped(
  { host, force }: Session,
  record: TakeOverRecord,
  servers: Servers | undefined,
): Promise<{ isAlone: boolean }> {
  const [, current] = servers === undefined ? [] : await findServers(record, servers)
  const others = current?.filter((address) => address !== servers?.self) ?? record.otherServers
  const ifListening = (address: string) =>
    host.dial(splitHostPort(address), DIAL_MS).then(
      (conn) => {
        conn.destroy()
        return [address]
      },
      () => [],
    )
  const running = (await Promise.all(others.map(ifListening))).flat()
  if (running.length > 0 && !force)
    throw new Error(`other servers are running (${running.join(', ')}): stop all servers first, or use -data=empty`)
  return { isAlone: current !== undefined && others.length === 0 }
}

interface Cluster {
  /** The server that has responded. */
  source: string
  addresses: string[]
}

/** @throws Error unless there is a cluster from which a server with empty data can get the state */
async function findCluster(record: TakeOverRecord, config: RuntimeConfig, servers: Servers): Promise<Cluster> {
  const [source, addresses] = await findServers(record, servers)
  if (source === undefined || addresses === undefined) throw new Error('no server responds')
  if (config.bootstrap || addresses.every((address) => address === servers.self))
    throw new Error('with empty data this server would found a new cluster: use -data=old, or a snapshot')
  return { source, addresses }
}

async function checkRetirement({ source, addresses }: Cluster, servers: Servers): Promise<void> {
  if (!addresses.includes(servers.self)) return
  await servers.checkRemoval(source).catch((error: unknown) => {
    throw new Error(`this server could not be removed from the Raft peers: ${messageOf(error)}. ${REMOVAL_NEEDS}`)
  })
}

/** Takes the server out of the Raft configuration, so that it comes back as a new one, which has promised nothing. */
async function retire(session: Session, { source, addresses }: Cluster, servers: Servers): Promise<void> {
  if (!addresses.includes(servers.self)) return
  if (source === servers.self && (await servers.problem().catch(messageOf)) === undefined)
    await awaitTurn(session, servers, addresses)
  const other = (await servers.others(addresses)).find(({ isAlive }) => isAlive)
  await servers.removeSelf(other?.name ?? source).catch((error: unknown) => {
    throw new Error(`failed to remove this server from the Raft peers: ${messageOf(error)}. ${REMOVAL_NEEDS}`)
  })
}

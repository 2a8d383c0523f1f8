/**
 * Before `go-back` stops anything: finds what would keep the saved Consul from running, and what it would lose. It
 * never rejects, and gives up on what it cannot read in time, since the cluster may be why the operator goes back.
 */
import { messageOf } from '../../base/message-of.ts'
import type { Millis } from '../../base/text/units.ts'
import { timeoutSignal } from '../../base/time/timers.ts'
import type { User } from '../../host/process/accounts.ts'
import type { Version } from '../../model/fields.ts'
import { asUser } from '../as-user/run.ts'
import { addProxyEntries, PROXY_ENTRIES, reasonOf, STORED_DATA } from '../migrate/rollback/agent.ts'
import { type Finding, isBefore, TESTED_CONSUL, unseen } from '../migrate/rollback/finding.ts'
import type { SettingFinding } from '../migrate/rollback/settings.ts'
import { scanSnapshot } from '../migrate/rollback/state.ts'
import { Uses } from '../migrate/rollback/uses.ts'
import type { Invocation, TakeOverRecord } from './facts.ts'
import { apiOf, type Health } from './health.ts'
import { loadAgentConfig } from './launch.ts'
import { savedExecutable } from './paths.ts'
import type { Servers } from './servers.ts'
import type { Session } from './session.ts'
import { runProgram } from './systemd.ts'

/** For all parts together. */
const TIMEOUT_MS: Millis = 10_000

const OLDER_LIMITS = 'it can crash on such data. See: consul help reference/compatibility from-consul-18'

export interface RollbackCheck {
  record: TakeOverRecord
  launch: Invocation
  user: User
  /** Given for a server that is to get the cluster's data. */
  health: (() => Promise<Health>) | undefined
  /** What the saved Consul's `validate` has printed; undefined if it has not run. */
  validated: string | undefined
}

export interface RollbackVerdict {
  findings: Finding[]
  /** The machine would be left without a running agent. */
  isFatal: boolean
}

/** The errors of `consul validate` that no flag of the unit can correct. */
const REJECTION = /Config validation failed: ((?:failed to parse |config_entries\.bootstrap\[).*)/s

export async function checkBeforeRollback(
  session: Session,
  check: RollbackCheck,
  timeoutMs = TIMEOUT_MS,
): Promise<RollbackVerdict> {
  const { record, launch, user, health, validated } = check
  const { plan } = record
  const timeout = timeoutSignal(timeoutMs)
  const signal = AbortSignal.any([timeout, session.signal])
  const aborted = new Promise<never>((_, fail) => {
    signal.throwIfAborted()
    signal.addEventListener('abort', () => fail(signal.reason))
  })
  const failures: Finding[] = []
  const attempt = <T>(subject: string, result: Promise<T>) =>
    Promise.race([result, aborted]).catch((error: unknown) => {
      const late = `no result within ${timeoutMs / 1000}s; "consul migrate check -back" waits longer`
      return void failures.push(unseen(subject, timeout.aborted ? late : reasonOf(error)))
    })

  const saved = savedExecutable(plan.executable)
  const version = await attempt(`the version of ${saved}`, versionOf(saved, plan.owner))
  const consul = version ?? TESTED_CONSUL
  if (health !== undefined && isBefore(consul, TESTED_CONSUL))
    failures.push(unseen(`what Consul ${consul.join('.')} lacks of 1.16`, OLDER_LIMITS))
  const uses = new Uses(consul)
  const stored = { dataDir: plan.newDir, consul, skipsPorts: health !== undefined }
  const [settings, local] = await Promise.all([
    attempt('the configuration', asUser(user, 'rejectedSettings', launch, { signal })),
    attempt(plan.newDir, asUser(plan.owner, 'checkDataDir', stored, { signal })),
    health &&
      attempt(
        STORED_DATA,
        health().then(({ servers }) => scanState(servers, record.otherServers, uses, signal)),
      ),
  ])
  if (!plan.isServer && (settings?.hasProxies || local?.hasProxies)) {
    const config = loadAgentConfig(launch, user, session.host)
    await attempt(
      PROXY_ENTRIES,
      config.then((loaded) => addProxyEntries(apiOf(session, loaded, session.token), uses, signal)),
    )
  }
  const rejected = judgeSettings(settings?.findings ?? [], validated, consul)
  const used = uses.findings()
  return {
    findings: [...rejected.findings, ...used, ...(local?.findings ?? []), ...failures],
    isFatal: rejected.isFatal || (version !== undefined && used.some(({ standing }) => standing === 'fails')),
  }
}

/** The table of keys is that of 1.16.4, so the saved Consul's own verdict takes precedence where it has seen a key. */
export function judgeSettings(
  found: readonly SettingFinding[],
  validated: string | undefined,
  consul: Version,
): RollbackVerdict {
  const rejection = REJECTION.exec(validated ?? '')?.[1]
  const findings: Finding[] = found.filter(({ standing, isOwn, isFlag }) => {
    if (standing !== 'fails' || isOwn) return true
    return !isBefore(TESTED_CONSUL, consul) && (isFlag || validated === undefined || rejection !== undefined)
  })
  // go-back's own error lists the invalid keys.
  if (rejection !== undefined && !rejection.includes('invalid config key'))
    findings.push({ standing: 'fails', subject: "Consul's validate", says: rejection.replace(/\s+/g, ' ').trim() })
  return { findings, isFatal: rejection !== undefined || found.some(({ isOwn }) => isOwn) }
}

async function versionOf(saved: string, user: User): Promise<Version> {
  const [, major, minor] = /^Consul v(\d+)\.(\d+)/m.exec(await runProgram(saved, ['version'], user)) ?? []
  if (major === undefined) throw new Error(`it prints none, so ${TESTED_CONSUL.join('.')} is assumed`)
  return [Number(major), Number(minor)]
}

/** Prefers this machine's server, which is about to stop anyway. A Consul server has dropped what it lacks. */
async function scanState(
  servers: Servers | undefined,
  others: readonly string[],
  uses: Uses,
  signal: AbortSignal,
): Promise<void> {
  if (servers === undefined) throw new Error("the configuration is not a server's")
  const ifProconsul = async (address: string) => {
    if ((await servers.stats(address)).Condition === undefined) throw new Error(`${address} runs Consul`)
    return address
  }
  const source = await ifProconsul(servers.self).catch((own: unknown) =>
    Promise.any(others.map(ifProconsul)).catch(() => {
      throw new Error(`no Proconsul server responds (${messageOf(own)})`)
    }),
  )
  await scanSnapshot(await servers.snapshot(source), uses, signal)
}

/** Carries out a plan of `consul dns setup`, verifies it with real queries, and restores the earlier files if it fails. */
import { existsSync, rmSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { ignoreError } from '../../base/ignore-error.ts'
import { messageOf } from '../../base/message-of.ts'
import type { Millis } from '../../base/text/units.ts'
import { writeText } from '../as-user/text-file.ts'
import { queryDns } from '../doctor/name/host.ts'
import { removeDropIn } from '../take-over/files.ts'
import { isSystemdRunning, recentLog, runProgram, systemctl } from '../take-over/systemd.ts'
import type { Agent, Facts, Files, HostFacts, Plan, Resolver } from './facts.ts'
import { probe } from './find-agent.ts'
import { CLOSING_RULES, DNSMASQ_FILE, ownFiles, RESOLVED_FILE, UNIT, UNIT_FILE } from './texts.ts'

const VERIFY_TIMEOUT_MS: Millis = 10_000
const VERIFY_PAUSE_MS: Millis = 200
const DEFAULT_OTHER_NAME = 'example.com'

export interface Outcome {
  Result: 'planned' | 'refused' | 'applied' | 'unchanged' | 'removed' | 'rolled-back' | 'failed'
  /** Why it was rolled back, or has failed. */
  Error?: string
  /** The name outside of the agent's domains that was verified. */
  OtherName?: string
}

/** A name outside of the agent's domains, and its response code before the change. */
interface Baseline {
  name: string
  code: string
}

/** @param otherName must resolve before and after. Without it, a default is used if the resolver has an answer. */
export async function applyPlan(
  plan: Plan,
  facts: Facts,
  otherName: string | undefined,
  signal: AbortSignal,
): Promise<Outcome> {
  const name = otherName ?? DEFAULT_OTHER_NAME
  const nameserver = facts.nameservers[0]!
  const { code, outcome } = await queryDns(name, 'A', [nameserver], signal)
  if (otherName !== undefined && code !== 'NOERROR')
    return { Result: 'refused', Error: `${name} does not resolve even now: the query got ${outcome}.` }
  // In a network without the internet, NXDOMAIN too shows that the upstream servers are asked.
  const baseline = code === 'NOERROR' || code === 'NXDOMAIN' ? { name, code } : undefined
  const verified = baseline && { OtherName: name }
  const servers = [nameserver, ...(plan.ContainerAddress === undefined ? [] : [plan.ContainerAddress])]
  const check = () => findFault(facts.agent, servers, baseline, signal)

  const before = ownFiles(facts.files)
  const isInstalled = isDeepStrictEqual(before, plan.Files) && (!(UNIT_FILE in before) || (await isEnabled()))
  const isClosed = plan.ContainerAddress === undefined || (await hasFirewallRules())
  if (isInstalled && isClosed && (await check()) === undefined) return { Result: 'unchanged', ...verified }
  if (signal.aborted) return { Result: 'refused', Error: 'The command was interrupted.' }
  try {
    await replaceFiles(before, plan.Files, facts.running)
    // An answer from before the change would prove nothing. dnsmasq has been restarted.
    if (plan.Resolver === 'systemd-resolved') await runProgram('resolvectl', ['flush-caches'])
    await untilSound(check, signal)
    return { Result: 'applied', ...verified }
  } catch (error) {
    return replaceFiles(plan.Files, before, facts.running).then(
      () => ({ Result: 'rolled-back', Error: messageOf(error) }),
      (second: unknown) => ({ Result: 'failed', Error: `${messageOf(error)}\nUndoing it: ${messageOf(second)}` }),
    )
  }
}

export async function undo({ files, running }: HostFacts): Promise<Outcome> {
  const own = ownFiles(files)
  if (Object.keys(own).length === 0) return { Result: 'unchanged' }
  await replaceFiles(own, {}, running)
  return { Result: 'removed' }
}

const isEnabled = () =>
  systemctl('is-enabled', UNIT).then(
    () => true,
    () => false,
  )

/** A reload of the host's firewall can drop them. */
async function hasFirewallRules(): Promise<boolean> {
  const checks = CLOSING_RULES.map((rule) => runProgram('iptables', ['-w', '-C', ...rule.split(' ')]))
  return (await Promise.allSettled(checks)).every(({ status }) => status === 'fulfilled')
}

/** Goes from one set of our files to another, also if an earlier call has ended halfway. */
async function replaceFiles(from: Files, to: Files, running: readonly Resolver[]): Promise<void> {
  const isAffected = (resolver: Resolver, path: string) => running.includes(resolver) && (path in from || path in to)
  const hasSystemd = isSystemdRunning()
  // The unit's own commands remove its link and its firewall rules.
  if (UNIT_FILE in from && existsSync(UNIT_FILE)) {
    await systemctl('disable', ...(hasSystemd ? ['--now'] : []), UNIT)
    await resetFailed(UNIT)
  }
  for (const path of Object.keys(from).filter((each) => !(each in to))) {
    // dnsmasq does not start without its folder, so that stays even if it is empty.
    if (path === RESOLVED_FILE) removeDropIn(path)
    else rmSync(path, { force: true })
  }
  for (const [path, text] of Object.entries(to)) writeText(path, text)
  if (!hasSystemd) return
  await systemctl('daemon-reload')
  if (isAffected('systemd-resolved', RESOLVED_FILE)) await restart('systemd-resolved')
  if (UNIT_FILE in to) {
    await systemctl('enable', UNIT)
    await restart(UNIT)
  }
  if (isAffected('dnsmasq', DNSMASQ_FILE)) await restart('dnsmasq')
}

/** Also resets the count of starts, whose limit would otherwise leave the host without a resolver after a few runs. */
const resetFailed = (unit: string) =>
  systemctl('reset-failed', unit).catch(
    ignoreError('the unit may not be loaded, and its start reports any other cause'),
  )

async function restart(unit: string): Promise<void> {
  const startMs = Date.now()
  await resetFailed(unit)
  await systemctl('restart', unit).catch(async () => {
    throw new Error(`${unit} did not start:\n${await recentLog(unit, startMs)}`)
  })
}

async function findFault(agent: Agent, servers: string[], baseline: Baseline | undefined, signal: AbortSignal) {
  for (const server of servers) {
    for (const domain of agent.domains) {
      const outcome = await probe(domain, server, signal)
      if (outcome !== undefined) return `A query for the domain ${domain} to ${server} got ${outcome}.`
    }
    if (!agent.seesNothing) {
      // The resolver may have a rule of its own for the subdomain of services.
      const name = `consul.service.${agent.domains[0]}`
      const service = await queryDns(`${name}.`, 'A', [server], signal)
      if (service.code !== 'NOERROR') return `A query for ${name} to ${server} got ${service.outcome}.`
    }
    if (baseline === undefined) continue
    const { code, outcome } = await queryDns(baseline.name, 'A', [server], signal)
    if (code !== baseline.code) return `A query for ${baseline.name} to ${server} got ${outcome}, not ${baseline.code}.`
  }
  return undefined
}

async function untilSound(check: () => Promise<string | undefined>, signal: AbortSignal): Promise<void> {
  const deadline = performance.now() + VERIFY_TIMEOUT_MS
  for (let fault = await check(); fault !== undefined; fault = await check()) {
    if (signal.aborted) throw new Error('The command was interrupted.')
    if (performance.now() > deadline) throw new Error(fault)
    await delay(VERIFY_PAUSE_MS)
  }
}

/** One run of `consul dns setup`: inspects, plans, acts if it is asked to, and reports. */
import { mkdirSync } from 'node:fs'
import { agentClient } from '../../cli/client.ts'
import type { Io } from '../../cli/command.ts'
import type { HttpFlagValues } from '../../cli/http-flags.ts'
import { interruptible } from '../../cli/interrupt.ts'
import { printJson } from '../../cli/terminal.ts'
import { DiskError } from '../../host/disk/error.ts'
import { lockDirectory } from '../../host/disk/lock.ts'
import { applyPlan, type Outcome, undo } from './apply.ts'
import type { Plan, Request } from './facts.ts'
import { findAgent, type Given, isFoundByPrograms } from './find-agent.ts'
import { inspectHost } from './inspect.ts'
import { MANUAL_STEP, planSetup, planUndo } from './plan.ts'
import { DNSMASQ_FILE, RESOLVED_FILE, UNIT, UNIT_FILE } from './texts.ts'

const LOCK_FOLDER = '/run/proconsul-dns-setup'
const FAILURES: readonly Outcome['Result'][] = ['refused', 'rolled-back', 'failed']

export interface Options extends Request, Given {
  action: 'plan' | 'apply' | 'undo'
  otherName: string | undefined
  isJson: boolean
  http: HttpFlagValues
}

type Report = Outcome & Plan

/** @returns the exit code */
export async function runSetup(io: Io, options: Options): Promise<number> {
  const lock = options.action === 'plan' ? undefined : await takeLock()
  // Nothing is printed during the changes, so a closed terminal cannot end them halfway.
  const report = await interruptible((signal) => act(io, options, signal)).finally(() => lock?.release())
  const hasFailed = FAILURES.includes(report.Result)
  if (options.isJson) printJson(io, report)
  else if (hasFailed) io.err(describe(report))
  else io.out(describe(report))
  return hasFailed ? 1 : 0
}

function takeLock() {
  mkdirSync(LOCK_FOLDER, { recursive: true, mode: 0o700 })
  return lockDirectory(LOCK_FOLDER).catch((error: unknown) => {
    throw error instanceof DiskError && error.kind === 'in-use' ? new Error('the command is already running') : error
  })
}

async function act(io: Io, options: Options, signal: AbortSignal): Promise<Report> {
  const host = await inspectHost()
  if (options.action === 'undo') {
    const plan = planUndo(host)
    return { ...(plan.Obstacle === undefined ? await undo(host) : { Result: 'refused' }), ...plan }
  }
  const facts = { ...host, agent: await findAgent(agentClient(options.http, io, {}), options, host.addresses, signal) }
  const plan = planSetup(facts, options)
  if (plan.Obstacle !== undefined) return { Result: 'refused', ...plan }
  if (options.action === 'plan') return { Result: 'planned', ...plan }
  const outcome = await applyPlan(plan, facts, options.otherName, signal)
  if (outcome.Error !== undefined)
    return { ...outcome, ...plan, Steps: outcome.Result === 'refused' ? [] : [MANUAL_STEP] }
  const unverified = 'Other names were not verified, since none was known to resolve. Pass one as -check-name.'
  const Warnings = [...plan.Warnings, ...(outcome.OtherName ? [] : [unverified])]
  for (const domain of facts.agent.domains) if (!(await isFoundByPrograms(domain))) Warnings.push(notAsked(domain))
  return { ...outcome, ...plan, Warnings }
}

const notAsked = (domain: string) =>
  `The resolver answers for ${domain}, but the C library does not find its names. Check the line "hosts" in /etc/nsswitch.conf.`

function describe(report: Report): string {
  const steps = report.Steps.map((step) => `  - ${step}`)
  const paragraphs = [
    ...summaryOf(report),
    report.Warnings.map((warning) => `Warning: ${warning}`),
    steps.length === 0 ? [] : ['What is left for you to do:', ...steps],
    report.Result === 'planned' ? ['Nothing was changed. To do this, run the command as root with -apply.'] : [],
  ]
  return paragraphs
    .filter((lines) => lines.length > 0)
    .map((lines) => lines.join('\n'))
    .join('\n\n')
}

/** @returns paragraphs, each a list of lines */
function summaryOf(report: Report): string[][] {
  const { Result, Resolver, Agent, Domains = [], ContainerAddress, Files, Remove, OtherName } = report
  const forwarding = `${Domains.join(' and ')} to the agent at ${Agent}`
  const containers = ContainerAddress === undefined ? [] : [`The name server for containers is ${ContainerAddress}.`]
  const removed = Remove.map((path) => `Removed ${path}`)
  const working = [
    `${Resolver} forwards ${forwarding}${OtherName === undefined ? '' : `, and answers for ${OtherName} as before`}.`,
    ...containers,
  ]
  switch (Result) {
    case 'planned':
      return [[`${Resolver} will forward ${forwarding}.`, ...containers], ...changesOf(report)]
    case 'applied':
      return [[...Object.keys(Files).map((path) => `Wrote ${path}`), ...removed], working]
    case 'unchanged':
      return [Resolver === undefined ? ['There is nothing to undo.'] : ['Everything is in place already.', ...working]]
    case 'removed':
      return [removed]
    case 'refused':
      return [[`${report.Obstacle ?? report.Error} Nothing was changed.`]]
    case 'rolled-back':
      return [[report.Error!, 'The changes were undone.']]
    case 'failed':
      return [[report.Error!, 'The changes could not be undone. Check that names resolve on this host.']]
  }
}

function changesOf({ Files, Remove }: Plan): string[][] {
  const isTouched = (path: string) => path in Files || Remove.includes(path)
  const indented = (text: string) => text.trimEnd().replace(/^(?=.)/gm, '    ')
  return [
    ...Object.entries(Files).map(([path, text]) => [`Write ${path}:`, indented(text)]),
    [
      ...Remove.map((path) => `Remove ${path}.`),
      ...(isTouched(RESOLVED_FILE) ? ['Restart systemd-resolved.'] : []),
      ...(UNIT_FILE in Files ? [`Enable and start ${UNIT}.`] : []),
      ...(isTouched(DNSMASQ_FILE) ? ['Restart dnsmasq.'] : []),
    ],
  ]
}

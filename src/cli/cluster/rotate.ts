/** `consul cluster rotate`: has the leader take a rotation through its steps, and shows which agents it waits for. */

import { setTimeout as delay } from 'node:timers/promises'
import type { Enrollment } from '../../api/endpoints/enrollment.ts'
import { ApiError } from '../../api/transport/client.ts'
import { messageOf } from '../../base/message-of.ts'
import { type Millis, NANOS_PER_MS, NANOS_PER_SECOND } from '../../base/text/units.ts'
import type { RotationKind, RotationProgress, RotationStep } from '../../model/cluster/enrollment.ts'
import { isOutdated } from '../../model/cluster/release.ts'
import { kindFromText } from '../../model/errors.ts'
import { withAgent } from '../client.ts'
import { command, fail, type Io } from '../command.ts'
import { boolFlag, durationFlag } from '../flag-kinds.ts'
import { HTTP_FLAGS } from '../http-flags.ts'
import { listed } from '../terminal.ts'
import { codesProblem } from './confirm.ts'
import { reportConfirmation, reportEnd, reportExposure, someOf } from './rotation-report.ts'

const POLL_MS: Millis = 250
const REQUEST_MS: Millis = 30_000
/** How often the agents that a step waits for are named. */
const REPORT_MS: Millis = 5_000
const NAMES_SHOWN = 5

const STEPS: Record<RotationStep, string> = {
  'ca-add': 'Step 1 of 3: every agent trusts the new CA beside the old one',
  'ca-use': 'Step 2 of 3: the servers switch to certificates from the new CA',
  'ca-retire': 'Step 3 of 3: every agent stops trusting the old CA',
  'gossip-add': 'Step 1 of 3: every agent accepts the new key beside the old one',
  'gossip-use': 'Step 2 of 3: every agent encrypts with the new key',
  'gossip-retire': 'Step 3 of 3: every agent deletes the old key',
}

/** @param hasResponded until then, an agent that cannot be reached is more likely a wrong address than a restart */
function isTemporary(error: unknown, hasResponded: boolean): boolean {
  if (!(error instanceof ApiError)) return hasResponded
  const kind = kindFromText(error.message)
  return error.status >= 429 && kind !== 'rotation-impossible' && kind !== 'unknown-method'
}

export const rotate = command({
  usage: 'consul cluster rotate [options] -gossip | -ca [-leaked CODE...]',
  about: `Replaces the gossip key or the agents' CA in all datacenters, without failing requests. Each of the three steps waits until all running agents have followed it. Agents that are off catch up when they start. If the command is interrupted, run it again to continue. It requires operator:write and keyring:write.

It exits with 2 if it has gone on without another datacenter.`,
  flags: [
    ...HTTP_FLAGS,
    boolFlag('ca', 'Replace the CA that signs the certificates of the servers.'),
    boolFlag('force', 'After -timeout, continue without the agents that lag. They are cut off until they catch up.'),
    boolFlag('gossip', 'Replace the gossip key.'),
    boolFlag(
      'leaked',
      'With -ca: give the new key only to the servers whose codes, from consul cluster code, are the arguments. Also requires acl:write.',
    ),
    durationFlag('timeout', 'How long to wait when no further agent follows a step.', '1m0s'),
  ],
  async run(io, flags, args) {
    const { ca = false, gossip = false, force = false, leaked = false } = flags
    if (args.length > 0 && !leaked) return fail(io, `Too many arguments (expected 0, got ${args.length})`)
    if (ca === gossip) return fail(io, 'Must specify either -gossip or -ca')
    if (leaked && gossip)
      return fail(io, '-leaked needs -ca. Rotate the gossip key afterwards, or after removing a client agent')
    const problem = leaked ? codesProblem(args) : undefined
    if (problem !== undefined) return fail(io, problem)
    const timeoutMs = (flags.timeout ?? 60 * NANOS_PER_SECOND) / NANOS_PER_MS
    return withAgent(io, flags, 'Error rotating', async ({ agent, enrollment }) => {
      const members = await agent.members().catch(() => [])
      if (members.some(({ Tags }) => isOutdated(Tags)))
        io.err("==> Warning: an agent runs an outdated release, which may shut out no copy of a machine's files.")
      const confirmation = leaked ? await enrollment.confirm({ Codes: [...args], Exclusive: true }) : undefined
      if (confirmation !== undefined) reportConfirmation(io, confirmation)
      try {
        return await follow(io, enrollment, { kind: ca ? 'ca' : 'gossip', force, timeoutMs })
      } finally {
        if (confirmation !== undefined) reportExposure(io, confirmation)
      }
    })
  },
})

interface Options {
  kind: RotationKind
  force: boolean
  timeoutMs: Millis
}

export async function follow(io: Io, enrollment: Enrollment, { kind, force, timeoutMs }: Options): Promise<number> {
  let last: RotationProgress | undefined
  let skipped: RotationProgress | undefined
  let progressedAt = performance.now()
  let reportedAt = progressedAt
  const warnOfUnenrolled = unenrolledWarning(io)
  for (; ; await delay(POLL_MS)) {
    const isOverdue = performance.now() - progressedAt > timeoutMs
    const request = { Kind: kind, After: last?.Version ?? 0, Force: force && isOverdue }
    let next: RotationProgress
    try {
      next = await enrollment.rotate(request, { signal: AbortSignal.timeout(REQUEST_MS) })
    } catch (error) {
      if (isOverdue || !isTemporary(error, last !== undefined)) throw error
      if (performance.now() - reportedAt < REPORT_MS) continue
      reportedAt = performance.now()
      io.out(listed(io, `    Retrying: ${messageOf(error)}`))
      continue
    }
    const isNewStep = next.Version !== last?.Version
    if (isNewStep) skipped = request.Force ? last : undefined
    if (isNewStep && skipped !== undefined) printLagging(io.out, io, 'Continuing without', skipped)
    if (last !== undefined) for (const step of missedSteps(kind, last, next)) io.out(`==> ${STEPS[step]}`)
    warnOfUnenrolled(next)
    if (isNewStep) announce(io, next, last === undefined)
    if (isNewStep || next.LaggingCount < (last?.LaggingCount ?? 0)) progressedAt = performance.now()
    else if (isOverdue && next.Step !== 'idle') return giveUp(io, next, kind)
    const waitsNoLonger = next.LaggingCount === 0 || performance.now() - progressedAt > timeoutMs
    if (next.Step === 'idle' && waitsNoLonger) return reportEnd(io, kind, next, skipped)
    last = next
    if (isNewStep) reportedAt = performance.now()
    if (performance.now() - reportedAt < REPORT_MS) continue
    reportedAt = performance.now()
    const names = next.Lagging.slice(0, NAMES_SHOWN).map(({ Node }) => Node)
    io.out(listed(io, `    Waiting for ${someOf(names, next.LaggingCount)}`))
  }
}

/** The steps between two responses. A request can take a step and lose its response, and its retry takes the next. */
function missedSteps(kind: RotationKind, last: RotationProgress, next: RotationProgress): RotationStep[] {
  const steps: RotationStep[] = [`${kind}-add`, `${kind}-use`, `${kind}-retire`]
  const from = steps.indexOf(last.Step as RotationStep) + 1
  return steps.slice(from, from + Math.max(0, next.Version - last.Version - 1))
}

/** Warns once. The first response lacks the agents of a datacenter that was slow to respond. */
function unenrolledWarning(io: Io): (progress: RotationProgress) => void {
  let hasWarned = false
  return ({ Step, Unenrolled }) => {
    const isDue = !hasWarned && Step.startsWith('gossip') && Unenrolled > 0
    if (!isDue) return
    hasWarned = true
    io.out(
      `==> ${Unenrolled} of the agents have not enrolled, so the new key is also sent through gossip, under the old key.`,
    )
  }
}

function announce(io: Io, { Step, Agents, Removed }: RotationProgress, isFirst: boolean): void {
  if (Step === 'idle') return
  if (isFirst && Removed.length > 0)
    io.out(listed(io, `==> Removed but still running, and so to be shut out: ${Removed.join(', ')}`))
  io.out(`==> ${STEPS[Step]} (${Agents} running)`)
}

function printLagging(print: Io['out'], io: Io, heading: string, { LaggingCount, Lagging }: RotationProgress): void {
  print(`${heading} ${LaggingCount === 1 ? 'this agent' : `these ${LaggingCount} agents`}:`)
  for (const { Node, Reason } of Lagging) print(listed(io, `    ${Node}: ${Reason}`))
}

function giveUp(io: Io, progress: RotationProgress, kind: RotationKind): number {
  printLagging(io.err, io, 'The rotation is waiting for', progress)
  return fail(
    io,
    `The cluster works normally meanwhile. Look at the logs of those agents, and run consul cluster rotate -${kind} again. To continue without them, add -force.`,
  )
}

/** `consul cluster rotate`: has the leader take a rotation through its steps, and shows which agents it waits for. */

import { setTimeout as delay } from 'node:timers/promises'
import type { Enrollment } from '../../api/endpoints/enrollment.ts'
import { ApiError } from '../../api/transport/client.ts'
import { messageOf } from '../../base/message-of.ts'
import { type Millis, NANOS_PER_MS, NANOS_PER_SECOND } from '../../base/text/units.ts'
import type { RotationKind, RotationProgress, RotationStep } from '../../model/cluster/enrollment.ts'
import { kindFromText } from '../../model/errors.ts'
import { withAgent } from '../client.ts'
import { command, fail, type Io } from '../command.ts'
import { boolFlag, durationFlag } from '../flag-kinds.ts'
import { HTTP_FLAGS } from '../http-flags.ts'
import { listed } from '../terminal.ts'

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
  usage: 'consul cluster rotate [options] -gossip | -ca',
  about: `Replaces the gossip key or the agents' CA, without failing requests. Each of the three steps waits until all running agents have followed it. Agents that are off catch up when they start. If the command is interrupted, run it again to continue. It requires operator:write and keyring:write.`,
  flags: [
    ...HTTP_FLAGS,
    boolFlag('ca', 'Replace the CA that signs the certificates of the servers.'),
    boolFlag('force', 'After -timeout, continue without the agents that lag. They are cut off until they catch up.'),
    boolFlag('gossip', 'Replace the gossip key.'),
    durationFlag('timeout', 'How long to wait when no further agent follows a step.', '1m0s'),
  ],
  async run(io, flags, args) {
    const { ca = false, gossip = false, force = false } = flags
    if (args.length > 0) return fail(io, `Too many arguments (expected 0, got ${args.length})`)
    if (ca === gossip) return fail(io, 'Must specify either -gossip or -ca')
    const timeoutMs = (flags.timeout ?? 60 * NANOS_PER_SECOND) / NANOS_PER_MS
    return withAgent(io, flags, 'Error rotating', ({ enrollment }) =>
      follow(io, enrollment, { kind: ca ? 'ca' : 'gossip', force, timeoutMs }),
    )
  },
})

interface Options {
  kind: RotationKind
  force: boolean
  timeoutMs: Millis
}

async function follow(io: Io, enrollment: Enrollment, { kind, force, timeoutMs }: Options): Promise<number> {
  let last: RotationProgress | undefined
  let progressedAt = performance.now()
  let reportedAt = progressedAt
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
    if (isNewStep && request.Force && last !== undefined) printLagging(io.out, io, 'Continuing without', last)
    if (isNewStep) announce(io, next, last === undefined)
    if (isNewStep || next.LaggingCount < (last?.LaggingCount ?? 0)) progressedAt = performance.now()
    else if (isOverdue && next.Step !== 'idle') return giveUp(io, next, kind)
    if (next.Step === 'idle' && (next.LaggingCount === 0 || performance.now() - progressedAt > timeoutMs)) break
    last = next
    if (isNewStep) reportedAt = performance.now()
    if (performance.now() - reportedAt < REPORT_MS) continue
    reportedAt = performance.now()
    const names = next.Lagging.slice(0, NAMES_SHOWN).map(({ Node }) => Node)
    const more = next.LaggingCount > names.length ? ` and ${next.LaggingCount - names.length} more` : ''
    io.out(listed(io, `    Waiting for ${names.join(', ')}${more}`))
  }
  io.out(`==> The ${kind === 'ca' ? 'CA' : 'gossip key'} has been replaced.`)
  if (kind === 'ca')
    io.out(
      '    Copies of ca.pem still verify the servers, until the old CA expires. Replace them if its key has leaked.',
    )
  return 0
}

function announce(io: Io, { Step, Agents, Unenrolled, Removed }: RotationProgress, isFirst: boolean): void {
  if (Step === 'idle') return
  if (isFirst && Removed.length > 0)
    io.out(listed(io, `==> Removed but still running, and so to be shut out: ${Removed.join(', ')}`))
  if (isFirst && Step.startsWith('gossip') && Unenrolled > 0) {
    io.out(
      `==> ${Unenrolled} of the agents have not enrolled, so the new key is also sent through gossip, under the old key.`,
    )
  }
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

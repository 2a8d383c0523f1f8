/** Lets time pass between steps, and asks the judges meanwhile. A complaint after the deadline is a finding. */
import type { Instant, Millis } from '../../../src/base/text/units.ts'
import { secondOpinion } from './doctor.ts'
import { type Finding, Unanswered, type Walk } from './walk.ts'

const ROUND_MS: Millis = 10_000

export async function waitUntil(walk: Walk, end: Instant): Promise<void> {
  while (walk.now < end && !walk.isOver) {
    const untilDueMs = walk.deadlines.settledAt - walk.now
    const pauseMs = untilDueMs > 0 ? Math.min(untilDueMs, ROUND_MS) : ROUND_MS
    if (walk.now + pauseMs > end) return walk.driver.sleep(end - walk.now)
    await walk.driver.sleep(Math.ceil(pauseMs))
    await judge(walk)
  }
}

/** Waits until no judge has a complaint, or a reference run has had its time. */
export async function settle(walk: Walk): Promise<void> {
  while (!walk.isOver && !(await judge(walk))) await walk.driver.sleep(2000)
  walk.presence.milestone('settled')
}

async function judge(walk: Walk): Promise<boolean> {
  const isDue = walk.now >= walk.deadlines.settledAt
  const complaint = await firstComplaint(walk)
  if (complaint === undefined) return true
  if (isDue && walk.options.isReference) walk.note(`  overdue: ${complaint.detail}`)
  else if (isDue) walk.fail(complaint.kind, `${complaint.detail}; ${await secondOpinion(walk)}`)
  else walk.note(`  settling: ${complaint.detail}`)
  return isDue
}

async function firstComplaint(walk: Walk): Promise<Finding | undefined> {
  try {
    for (const [kind, complaintOf] of walk.judges) {
      const detail = await complaintOf(walk)
      if (detail !== undefined) return { kind, detail }
    }
    return undefined
  } catch (error) {
    if (error instanceof Unanswered) return { kind: 'request', detail: error.message }
    throw error
  }
}

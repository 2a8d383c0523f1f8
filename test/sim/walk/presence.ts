/**
 * Records what the readers of one run were shown, without any of the judges' excuses, and compares two runs of a plan.
 * The runs drift apart in time, so a moment of one is found in the other by the last milestone before it.
 *
 * Safety needs three kinds of instances to be missing although the other run keeps them: one that has lost a role while
 * its agent cannot sync, one that has failed since a token was deleted, and one that a partition separates from the
 * reader's agent.
 */
import type { Instant, Millis } from '../../../src/base/text/units.ts'
import { BOUNDS_MS } from './bounds.ts'

/** The other run has kept a thing only if it has done so for this long before and after, since gossip is random. */
const BEFORE_MS: Millis = 10_000
const AFTER_MS: Millis = BOUNDS_MS.failure
/** A reader that gets answers takes a sample at least this often. */
const SAMPLE_MS_MAX: Millis = 5000
const LAGGING_READERS = /watch|blocking|cached/

/**
 * - `kept`, `stale`: it is shown, and is healthy or is not;
 * - `lost`: it is healthy, and has gone missing or has not returned in time. With `withdrawn`, safety needs that;
 * - `absent`: it is missing otherwise.
 */
type Status = 'kept' | 'stale' | 'lost' | 'withdrawn' | 'absent'
type Sample = [at: Instant, status: Status]

export interface Recording {
  /** By step: whether it was taken, or was skipped. */
  taken: boolean[]
  milestones: { step: number; name: string; at: Instant }[]
  /** By thing, such as "web on c1", and then by reader. */
  samples: Record<string, Record<string, Sample[]>>
}

export interface Observation {
  isHealthy: boolean
  isShown: boolean
  /** Whether safety needs it to be missing, although it is healthy. */
  mayBeWithdrawn?: boolean
}

export class Presence {
  readonly recording: Recording = { taken: [], milestones: [], samples: {} }
  /** By reader's samples, once it has been shown the thing: from this time on, that is lost if it is missing. */
  readonly #dueAt = new Map<Sample[], Instant>()
  readonly #now: () => Instant

  constructor(now: () => Instant) {
    this.#now = now
  }

  /** Call at a point of the current step that every run of the plan passes. */
  milestone(kind: string): void {
    const { taken, milestones } = this.recording
    const step = taken.length
    const earlier = milestones.filter((each) => each.step === step && each.name.startsWith(`${kind} #`))
    milestones.push({ step, name: `${kind} #${earlier.length + 1}`, at: this.#now() })
  }

  observe(thing: string, reader: string, { isHealthy, isShown, mayBeWithdrawn }: Observation): void {
    const { samples } = this.recording
    samples[thing] ??= {}
    samples[thing][reader] ??= []
    const earlier = samples[thing][reader]
    const now = this.#now()
    if (isShown) this.#dueAt.set(earlier, now)
    else if (mayBeWithdrawn) this.#postpone(earlier, BOUNDS_MS.rejoin)
    else if (!isHealthy) this.#postpone(earlier, BOUNDS_MS.start)
    const isDue = now >= (this.#dueAt.get(earlier) ?? Number.POSITIVE_INFINITY)
    const missing = !isHealthy ? 'absent' : mayBeWithdrawn ? 'withdrawn' : isDue ? 'lost' : 'absent'
    earlier.push([Math.round(now), isShown ? (isHealthy ? 'kept' : 'stale') : missing])
  }

  #postpone(samples: Sample[], boundMs: Millis): void {
    const dueAt = this.#dueAt.get(samples)
    if (dueAt !== undefined) this.#dueAt.set(samples, Math.max(dueAt, this.#now() + boundMs))
  }
}

/** The number of steps that the two runs have in common. After a step that only one has taken, they differ rightly. */
export function commonSteps(ours: Recording, theirs: Recording): number {
  const different = ours.taken.findIndex((isTaken, step) => isTaken !== theirs.taken[step])
  return different < 0 ? ours.taken.length : different
}

/** @returns by thing, the first moment at which we have lost it and the other run has kept it */
export function lossesBeside(ours: Recording, theirs: Recording): Map<string, string> {
  const steps = commonSteps(ours, theirs)
  const counterpartOf = (at: Instant) => {
    const own = ours.milestones.findLast((each) => each.at <= at)
    if (own === undefined || (own.step >= steps && steps < ours.taken.length)) return undefined
    const index = theirs.milestones.findIndex(({ step, name }) => step === own.step && name === own.name)
    if (index < 0) return undefined
    // The other run may have needed less time to reach its next milestone.
    return Math.min(
      theirs.milestones[index]!.at + at - own.at,
      theirs.milestones[index + 1]?.at ?? Number.POSITIVE_INFINITY,
    )
  }
  const losses = new Map<string, string>()
  for (const [thing, readers] of Object.entries(ours.samples))
    for (const [reader, samples] of Object.entries(readers)) {
      const loss = samples.find(
        ([at, status]) => status === 'lost' && keeps(theirs.samples[thing] ?? {}, reader, counterpartOf(at)),
      )
      if (loss !== undefined && !losses.has(thing))
        losses.set(thing, `${reader} lacks ${thing} (at ${Math.round(loss[0] / 1000)} s)`)
    }
  return losses
}

const agentOf = (reader: string) => reader.split(' at ')[1]

/**
 * A watch or a cache that no other reader confirms has only missed the loss, as after a restore, or when a partition has
 * cut off its server. A reader at another agent confirms nothing, since it may be on the other side of the partition.
 */
function keeps(readers: Record<string, Sample[]>, reader: string, at: Instant | undefined): boolean {
  const isKeptBy = (name: string) => at !== undefined && isKeptAround(readers[name] ?? [], at)
  const canConfirm = (name: string) =>
    !LAGGING_READERS.test(name) && (agentOf(name) === undefined || agentOf(name) === agentOf(reader))
  return isKeptBy(reader) && Object.keys(readers).some((name) => canConfirm(name) && isKeptBy(name))
}

/** Without an answer just before and just after that moment, nothing shows that it was there. */
function isKeptAround(samples: Sample[], at: Instant): boolean {
  const near = samples.filter(([time]) => time >= at - BEFORE_MS && time <= at + AFTER_MS)
  const isShown = ([, status]: Sample) => status === 'kept' || status === 'stale'
  const hasSampleFrom = (start: Instant) =>
    near.some(([time, status]) => status === 'kept' && time >= start && time <= start + SAMPLE_MS_MAX)
  return near.every(isShown) && hasSampleFrom(at - SAMPLE_MS_MAX) && hasSampleFrom(at)
}

/** @returns for each thing that either run has shown wrongly, the seconds for its worst reader in each */
export function summaryOf(ours: Recording, theirs: Recording): string[] {
  return Object.keys(ours.samples).flatMap((thing) => {
    const parts = (['lost', 'withdrawn', 'stale'] as const).flatMap((status) => {
      const [own, other] = [ours, theirs].map((run) => secondsIn(status, run.samples[thing] ?? {}))
      return own || other ? `${status} for ${own} s beside ${other} s` : []
    })
    return parts.length > 0 ? `${thing}: ${parts.join(', ')}` : []
  })
}

function secondsIn(wanted: Status, readers: Record<string, Sample[]>): number {
  const totals = Object.values(readers).map((samples) =>
    samples.reduce(
      (ms, [at, status], i) =>
        status === wanted ? ms + Math.min((samples[i + 1]?.[0] ?? at) - at, SAMPLE_MS_MAX) : ms,
      0,
    ),
  )
  return Math.ceil(Math.max(0, ...totals) / 1000)
}

/** Compares the summaries of two days (summary.ts), as strictly as expectations.ts says for each metric. */
import { isDeepStrictEqual } from 'node:util'
import { PHASES, type Phase } from './day.ts'
import { type Aspect, EXCEPTIONS, MISSING, PRECISION, type Precision } from './expectations.ts'
import type { ByRole, DaySummary, MetricSummary, Reading } from './summary.ts'

/** The phases without elections or restarts, whose requests are all in the script. */
const STEADY: readonly Phase[] = ['traffic', 'refusals']
const ELECTIONS: readonly Phase[] = ['start', 'new-leader', 'quorum-back']
/** How far the agents' own work may move a count that is about the same. */
const SLACK = { events: 15, share: 0.25 }

/** @returns one line for each difference that is not excepted */
export function differences(ours: DaySummary, consul: DaySummary): string[] {
  return Object.entries(consul).flatMap(([fullName, theirs]) => {
    // A legacy name has the rules of the current one.
    const name = fullName.replace(/^consul_/, '')
    const own = ours[fullName]
    const precision = PRECISION.find(([pattern]) => pattern.test(name))?.[1] ?? 'exact'
    const isExcepted = (aspect: Aspect) =>
      EXCEPTIONS.some(
        ([pattern, aspects]) =>
          pattern.test(name) && (aspects === 'values' ? aspect !== 'type' : aspects.includes(aspect)),
      )
    // A summary that is not declared is absent from a day without its events.
    const mayBeAbsent =
      MISSING.some(([pattern]) => pattern.test(name)) || (theirs.type === 'summary' && isExcepted('day'))
    if (own === undefined) return mayBeAbsent ? [] : `${fullName} is missing`
    return aspectsOf(own, theirs, precision)
      .filter(({ aspect, isSame }) => !isSame && !isExcepted(aspect))
      .map(
        ({ aspect, values }) =>
          `${fullName}, ${aspect}: ${values.map((v) => JSON.stringify(v)).join(', but in Consul ')}`,
      )
  })
}

interface Comparison {
  aspect: Aspect
  values: [ours: unknown, theirs: unknown]
  isSame: boolean
}

function aspectsOf(ours: MetricSummary, theirs: MetricSummary, precision: Precision): Comparison[] {
  function compare<T>(
    aspect: Aspect,
    of: (metric: MetricSummary) => T,
    same: (a: T, b: T) => boolean = isDeepStrictEqual,
  ) {
    const values: [T, T] = [of(ours), of(theirs)]
    return { aspect, values, isSame: same(...values) }
  }
  const shape = [compare('type', ({ type }) => type), compare('labels', ({ labels }) => labels)]
  if (theirs.type === 'gauge') {
    const readingsIn = (phase: Phase) => (metric: MetricSummary) =>
      metric.readings?.[phase]?.map((all) => [...new Set(all.map((each) => coarse(each, precision)))].sort())
    return [...shape, ...PHASES.map((phase) => compare(phase, readingsIn(phase)))]
  }
  // The one general exception: all our counters start at 0, so that increase() sees their first event.
  const isDeclaredAlike = (a: MetricSummary['isDeclared'] = {}, b: MetricSummary['isDeclared'] = {}) =>
    (['server', 'client'] as const).every((kind) => {
      if (a[kind] === undefined || b[kind] === undefined) return true
      return a[kind] === b[kind] || (theirs.type === 'counter' && a[kind])
    })
  const eventsIn = (phase: Phase) => (metric: MetricSummary) => metric.events?.[phase] ?? [0, 0, 0]
  const occursInDay = (metric: MetricSummary) =>
    [0, 1].map((kind) => PHASES.some((phase) => byKind(eventsIn(phase)(metric))[kind]! > 0))
  const phases = precision === 'day' ? [] : PHASES
  return [
    ...shape,
    compare('declared', ({ isDeclared }) => isDeclared, isDeclaredAlike),
    compare('day', occursInDay),
    ...phases.map((phase) => compare(phase, eventsIn(phase), sameEvents(precision, phase))),
  ]
}

function coarse(reading: Reading, precision: Precision): Reading | 'positive' | 'number' {
  if (typeof reading === 'string' || precision === 'exact') return reading
  if (precision === 'day') return 'number'
  return reading > 0 ? 'positive' : reading
}

/** Chance decides which server a client agent calls, and which ones campaign. */
const byKind = ([leader, followers, client]: ByRole<number>) => [leader + followers, client]

function sameEvents(precision: Precision, phase: Phase): (ours: ByRole<number>, theirs: ByRole<number>) => boolean {
  const isSteady = STEADY.includes(phase)
  const occurs = (events: ByRole<number>) => (isSteady ? events : byKind(events)).map((count) => count > 0)
  const isNear = (a: number, b: number) => Math.abs(a - b) <= Math.max(SLACK.events, SLACK.share * b)
  return (ours, theirs) => {
    if (precision === 'exact')
      return isSteady ? isDeepStrictEqual(ours, theirs) : isDeepStrictEqual(byKind(ours), byKind(theirs))
    if (precision === 'occurs') return isDeepStrictEqual(occurs(ours), occurs(theirs))
    if (precision === 'elected')
      return ours.every((count, role) => count <= theirs[role]!) && (ours[0] > 0 || !ELECTIONS.includes(phase))
    if (!isSteady) return true
    if (precision === 'scripted') return isDeepStrictEqual(ours, theirs)
    return byKind(ours).every((count, kind) => isNear(count, byKind(theirs)[kind]!))
  }
}

/**
 * Reports the warnings and errors that the agents keep logging, whatever they are about. The troubleshooting guide
 * supplies their causes, so a new message needs a row there, and no check of its own.
 */
import type { LoggedProblem } from '../../../api/index.ts'
import type { Millis } from '../../../base/text/units.ts'
import { positionIn } from '../../../cli/manual/messages.ts'
import { errorFromText } from '../../../model/errors.ts'
import { type Diagnosis, type Facts, reportsOf } from '../facts.ts'
import { oneLine } from '../finding.ts'
import { firstLines, listOf } from '../wording.ts'
import { evidenceOf, REQUEST_ERROR } from './log.ts'

/** A report that has one of these does not end with "No problem was found". */
export const RECURRING_ERROR = 'unknown'
const RECURRING_WARNING = 'log'

const REPEATS_MIN = 3
/** Two records that are this far apart are no burst. */
const SPAN_MS_MIN: Millis = 20_000
/** A series may always pause for this long, since retries back off. */
const PAUSE_MS_MIN: Millis = 15_000
const FINDINGS_MAX = 3
const AGENTS_SHOWN = 3

interface Recurrence {
  agent: string
  logged: LoggedProblem
  /** It was logged again between the two looks. */
  isConfirmed: boolean
}

interface Recurring extends Diagnosis {
  /** It is about a caller, of which a check's advice may know more. */
  isSymptom: boolean
}

function keepsRecurring({ AgeMs, Series }: LoggedProblem): boolean {
  const isRepeated = Series.Count >= REPEATS_MIN || Series.SpanMs >= SPAN_MS_MIN
  return isRepeated && AgeMs < Math.max(2 * Series.LongestPauseMs, PAUSE_MS_MIN)
}

const kindOf = ({ Logger, Message }: LoggedProblem) => `${Logger} ${Message.replace(/\d+/g, '')}`

/** Any stranger can cause the records about its requests and packets. */
const isAboutCaller = (logged: LoggedProblem) =>
  logged.Message === REQUEST_ERROR || evidenceOf(logged).includes('from=')

/** This command's requests cause these too. A failed attempt is followed by a record of its caller if it matters. */
const mayBeOwn = ({ Message }: LoggedProblem) => Message.startsWith('RPC failed to server')

function wasForLackOfLeader({ Fields }: LoggedProblem): boolean {
  const { code } = errorFromText(Fields.error ?? '')
  return code === 'no-leader' || code === 'no-servers'
}

function recurrencesOf(facts: Facts): Recurrence[] {
  const later = new Map(reportsOf(facts.later ?? facts).map(({ name, report }) => [name, report.Log]))
  return reportsOf(facts).flatMap(({ name: agent, report }) =>
    report.Log.flatMap((first) => {
      const logged = later.get(agent)?.find((each) => kindOf(each) === kindOf(first)) ?? first
      const isConfirmed = logged.Count > first.Count
      const isOver = facts.later !== undefined && !isConfirmed && Boolean(facts.leader) && wasForLackOfLeader(logged)
      return keepsRecurring(logged) && !isOver && !mayBeOwn(logged) ? { agent, logged, isConfirmed } : []
    }),
  )
}

/** As evidence for a trouble whose cause is not known. */
export function currentErrors(facts: Facts): string[] {
  const errors = recurrencesOf(facts).filter(
    ({ logged }) => logged.Level === 'error' && logged.Message !== REQUEST_ERROR,
  )
  return firstLines(errors.map(({ agent, logged }) => `${agent}: ${evidenceOf(logged)}`))
}

/**
 * Only an error that recurs while the command runs is a malfunction, since any other may have just been cured.
 * @param found the findings of the checks
 */
export function recurringRecords(facts: Facts, found: readonly Diagnosis[]): Recurring[] {
  if (found.some(({ Severity }) => Severity === 'critical')) return []
  const explained = new Set(found.flatMap(({ explains = [] }) => explains))
  const evidence = found.flatMap(({ Evidence }) => Evidence)
  const hasCause = found.some(({ Severity }) => Severity !== 'info')
  const isCited = ({ Message }: LoggedProblem) => evidence.some((line) => line.includes(Message))
  // Beside a malfunction, a warning or a failed request is most likely its symptom.
  function isCovered(logged: LoggedProblem): boolean {
    if (logged.Level !== 'error') return hasCause || isCited(logged)
    return hasCause && (logged.Message === REQUEST_ERROR || isCited(logged))
  }
  const kinds = new Map<string, Recurrence[]>()
  for (const each of recurrencesOf(facts)) {
    if (explained.has(each.agent) || isCovered(each.logged)) continue
    kinds.set(kindOf(each.logged), [...(kinds.get(kindOf(each.logged)) ?? []), each])
  }
  const rank = ({ Severity, Check }: Diagnosis) => Number(Severity === 'info') + Number(Check === RECURRING_WARNING)
  return [...kinds.values()]
    .map((recurrences) => findingOf(facts, recurrences, hasCause))
    .sort((a, b) => rank(a) - rank(b))
    .slice(0, FINDINGS_MAX)
}

/** @param hasCause another check has found a malfunction, of which this may be a symptom */
function findingOf({ knownMessages = [] }: Facts, recurrences: readonly Recurrence[], hasCause: boolean): Recurring {
  const { agent, logged } = recurrences[0]!
  const isError = logged.Level === 'error'
  const isMalfunction = recurrences.some((each) => each.isConfirmed && !isAboutCaller(each.logged))
  const text = [logged.Message, logged.Fields.error].filter(Boolean).join(': ')
  // An error's text ends with its root cause.
  const [known] = knownMessages
    .filter((message) => positionIn(text, message) >= 0)
    .sort((a, b) => positionIn(text, b) - positionIn(text, a))
  // Records of one kind can have different errors.
  const latest = logged.Fields.error ? `, on ${agent} most recently with: ${oneLine(logged.Fields.error)}` : ''
  const agents = `${listOf(recurrences.map((each) => each.agent))} ${recurrences.length === 1 ? 'keeps' : 'keep'}`
  return {
    Severity: isError && isMalfunction && !hasCause ? 'warning' : 'info',
    Check: isError ? RECURRING_ERROR : RECURRING_WARNING,
    Summary: `${agents} logging the ${isError ? 'error' : 'warning'} "${oneLine(logged.Message)}"${latest}.`,
    Evidence: recurrences.slice(0, AGENTS_SHOWN).map((each) => `${each.agent}: ${evidenceOf(each.logged)}`),
    Remedy: known
      ? `The manual's usual cause: ${known.cause}. Its remedy: ${known.remedy}.`
      : 'This command does not know the cause. "consul monitor" shows what the agent logs around it.',
    Manual: known?.manual ?? 'guides/troubleshooting.md#messages',
    mayPass: isError && !hasCause && !isAboutCaller(logged),
    isSymptom: isAboutCaller(logged),
  }
}

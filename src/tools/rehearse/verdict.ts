/**
 * The report of a rehearsal, in the formats of `consul doctor`. It is made of counts and of our own texts, and never
 * quotes a request, a response or an error.
 */

import { counted, showBytes } from '../../cli/kv/display.ts'
import type { Paint } from '../../cli/paint.ts'
import { DIFFERENCE_LIST, type IntendedDifference } from '../../model/intended-differences.ts'
import type { Finding } from '../doctor/finding.ts'
import { formatReport, type Report, reportOf } from '../doctor/report.ts'
import { type Finding as Feature, WOULD_NOT_START } from '../migrate/finding.ts'
import { SUBJECTS } from './question.ts'
import type { AgentSettings } from './settings.ts'
import { type Counts, noCounts, type Tally } from './tally.ts'

export interface Results {
  tally: Tally
  /** The findings of `consul migrate check`. */
  features: Feature[]
  versions: { Consul: string; Proconsul: string }
  agent: Pick<AgentSettings, 'product' | 'release' | 'isServer'>
  index: number
  /** The live data of this process with the snapshot loaded. */
  liveBytes: number
}

/** `-format=json` prints these fields under these names. */
export interface Verdict extends Report {
  Versions: Results['versions']
  /** The product and version of the agent that was asked. */
  Agent: string
  SnapshotIndex: number
  Answers: Counts
  Subjects: Record<string, Counts>
  /** The number of answers with each documented difference. */
  Documented: Record<string, number>
  Memory: { LiveBytes: number; ServerBytes: number }
  NotTried: string[]
}

/** From docs/guides/sizing.md: room for two copies of the state, and the smallest machine. */
const MEMORY_FACTOR = 3.5
const SERVER_GIB_MIN = 2
const GIB = 2 ** 30
/** The text format is cut to fit a screen. */
const EVIDENCE_LINES_MAX = 4
const EVIDENCE_CHARS_MAX = 200
const MANUAL = 'reference/rehearsal.md'
const RELOADED_DNS = 'Consul does not show a dns_config that was reloaded, so first try an agent that started with it.'
const HEADINGS = ['same', 'as documented', 'changed since', 'unexplained', 'not checked']

/** @param showsNames adds an example to each unexplained difference */
export function verdictOf(results: Results, showsNames: boolean): Verdict {
  const { tally, features, versions, agent, index, liveBytes } = results
  const Answers = noCounts()
  for (const counts of tally.subjects.values())
    for (const column of Object.keys(Answers) as (keyof Counts)[]) Answers[column] += counts[column]
  const findings = [...answerFindings(results, Answers, showsNames), ...featureFindings(features)]
  const unchecked = [...tally.unchecked].map(([Reason, count]) => ({ Subject: counted(count, 'question'), Reason }))
  const subjects = SUBJECTS.filter((subject) => tally.subjects.has(subject))
  const serverGib = Math.max(SERVER_GIB_MIN, Math.ceil((liveBytes * MEMORY_FACTOR) / GIB))
  const found = findings.filter(({ Evidence }) => Evidence.length > 0)
  return {
    ...reportOf(found, unchecked, []),
    Versions: versions,
    Agent: `${agent.product} ${agent.release}`,
    SnapshotIndex: index,
    Answers,
    Subjects: Object.fromEntries(subjects.map((subject) => [subject, tally.subjects.get(subject)!])),
    Documented: Object.fromEntries(tally.documented),
    Memory: { LiveBytes: liveBytes, ServerBytes: serverGib * GIB },
    NotTried: ['writes', 'failovers', 'Envoy'],
  }
}

function answerFindings(
  { tally, agent }: Results,
  { Same, Documented, Changed, Unexplained }: Counts,
  showsNames: boolean,
): Finding[] {
  const differences = [...tally.unexplained].map(([how, questions]) => {
    const { url, authorize } = questions[0]!
    const example = showsNames ? `, such as ${authorize ? `for the token ${authorize.accessor}` : url}` : ''
    return `${how} (${counted(questions.length, 'answer')}${example})`
  })
  const outdated = Changed > Same + Documented ? ['most answers have changed since the snapshot: use a newer one'] : []
  const hasDns = [...tally.unexplained.values()].some(([question]) => question!.type !== undefined)
  const remedies = [
    ...(agent.isServer ? [] : ["A client agent does not show the servers' settings, so first try a server."]),
    ...(hasDns && agent.product === 'Consul' ? [RELOADED_DNS] : []),
    showsNames
      ? 'Report this as a bug, with the output of a run without -show-names.'
      : 'Report this output as a bug. To see which of your objects are affected, add -show-names.',
  ]
  return [
    {
      Severity: 'critical',
      Check: 'unexplained',
      Summary: `${counted(Unexplained, 'answer')} differed without explanation.`,
      Evidence: differences,
      Remedy: remedies.join(' '),
      Manual: MANUAL,
    },
    {
      Severity: 'warning',
      Check: 'incomplete',
      Summary: 'The rehearsal is incomplete.',
      Evidence: [...tally.failures, ...outdated],
      Manual: MANUAL,
    },
  ]
}

const FEATURE_FINDINGS = [
  ['missing', 'critical', 'Features in use are missing in Proconsul'],
  ['unseen', 'warning', 'Some features could not be checked'],
  ['differs', 'info', 'Features in use work differently'],
] as const

function featureFindings(features: Feature[]): Finding[] {
  return FEATURE_FINDINGS.map(([standing, Severity, summary]) => ({
    Severity,
    Check: `features-${standing}`,
    Summary: `${summary}; "consul migrate check" has the details.`,
    Evidence: features.filter((each) => each.standing === standing).map(withoutError),
    Manual: 'guides/migrate.md#pre-migration-check',
  }))
}

/** The error of a request or a configuration file may quote a value. */
function withoutError({ standing, subject, says }: Feature): string {
  if (standing === 'unseen') return subject
  return `${subject}: ${says.startsWith(WOULD_NOT_START) ? WOULD_NOT_START : says}`
}

export function formatVerdict(verdict: Verdict, paint: Paint): string {
  const { Agent, Versions, SnapshotIndex, Subjects, Answers, Memory, Findings, Advice } = verdict
  const row = (name: string, cells: (string | number)[]) =>
    name.padEnd(17) + cells.map((cell, at) => String(cell).padStart(Math.max(7, HEADINGS[at]!.length + 2))).join('')
  const losesNothing = !Findings.some(({ Check }) => Check.startsWith('features-'))
  return [
    `Compared ${Agent} with Proconsul ${Versions.Proconsul} on its snapshot at index ${SnapshotIndex}.`,
    '',
    row('answers', HEADINGS),
    ...Object.entries({ ...Subjects, total: Answers }).map(([name, counts]) => row(name, Object.values(counts))),
    '',
    ...documentedLines(verdict.Documented),
    ...(losesNothing ? ['No feature in use would be lost.'] : []),
    `Memory: ${showBytes(Memory.LiveBytes)} of live data with this state. Give each server at least ${Memory.ServerBytes / GIB} GiB.`,
    'Writes, failovers and Envoy were not tried.',
    '',
    formatReport({ ...verdict, Findings: Findings.map(shortened), Advice: Advice.map(shortened) }, paint),
  ].join('\n')
}

/** Names each difference, and says how the products answer where a client would get another result. */
function documentedLines(counts: Verdict['Documented']): string[] {
  const found = DIFFERENCE_LIST.filter(({ what }) => counts[what])
  const form = found.filter(({ isOfForm }) => isOfForm)
  const result = found.filter(({ isOfForm }) => !isOfForm)
  const named = ({ what }: IntendedDifference) => `  ${counted(counts[what]!, 'answer')}: ${what}`
  const explained = (each: IntendedDifference) => [
    named(each),
    `    Consul: ${each.consul}`,
    `    Proconsul: ${each.proconsul}`,
  ]
  const lines = [
    ...(result.length > 0 ? ['Documented differences that change a result:', ...result.flatMap(explained)] : []),
    ...(form.length > 0 ? ['Documented differences in form only:', ...form.map(named)] : []),
    ...(found.length > 0 ? ['All of them: consul help compatibility differences-in-answers', ''] : []),
  ]
  return lines.map((line) => line.replaceAll('`', ''))
}

function shortened(finding: Finding): Finding {
  const more = finding.Evidence.length - EVIDENCE_LINES_MAX
  const lines = finding.Evidence.slice(0, EVIDENCE_LINES_MAX).map((line) =>
    line.length > EVIDENCE_CHARS_MAX ? `${line.slice(0, EVIDENCE_CHARS_MAX)}...` : line,
  )
  return { ...finding, Evidence: more > 0 ? [...lines, `and ${more} more, which -format=json lists`] : lines }
}

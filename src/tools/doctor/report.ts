/** Prints the findings of `consul doctor`. Names and messages come from others, so each is kept to one line. */
import { counted, escapeText } from '../../cli/kv/display.ts'
import { topicOf } from '../../cli/manual/topics.ts'
import type { Paint } from '../../cli/paint.ts'
import { RECURRING_ERROR } from './checks/recurring.ts'
import type { Finding, Unchecked } from './finding.ts'

/** `-format=json` prints these fields under these names. */
export interface Report {
  /** The worst severity of the findings. */
  Status: 'passing' | 'warning' | 'critical'
  /** What needs attention, the likeliest cause first. */
  Findings: Finding[]
  /** The findings of the severity `info`. */
  Advice: Finding[]
  Unchecked: Unchecked[]
}

/** @param exports commands that give the remedies' commands the connection settings of this one */
export function reportOf(all: readonly Finding[], Unchecked: Unchecked[], exports: readonly string[]): Report {
  const complete = all.map(({ Severity, Check, Summary, Evidence, Remedy, Commands = [], Manual }): Finding => {
    const usesAgent = Commands.some((command) => /(?:^|[($ ])consul (?!migrate)\w/.test(command))
    const commands = Commands.length > 0 && { Commands: usesAgent ? [...exports, ...Commands] : Commands }
    return { Severity, Check, Summary, Evidence, Remedy, ...commands, Manual }
  })
  const Findings = complete.filter(({ Severity }) => Severity !== 'info')
  const Status = Findings.some(({ Severity }) => Severity === 'critical')
    ? 'critical'
    : Findings.length > 0
      ? 'warning'
      : 'passing'
  return { Status, Findings, Advice: complete.filter(({ Severity }) => Severity === 'info'), Unchecked }
}

const LABELS = { critical: 'CRITICAL', warning: 'WARNING', info: 'ADVICE' } as const
const ONLY_RISKS =
  'No malfunction was found: these findings are risks. If something fails, see the advice, or run "consul doctor NAME" for a DNS name.'
const ONLY_ERRORS = 'No malfunction was confirmed, but errors keep being logged: see the advice.'
const INDENT = ' '.repeat(10)

export function formatReport({ Findings, Advice, Unchecked }: Report, paint: Paint): string {
  const blocks = [...Findings, ...Advice].map((finding) => formatFinding(finding, paint))
  const problems =
    Findings.length === 0 ? paint('passing', 'No problem was found') : `${counted(Findings.length, 'problem')} found`
  const hasOnlyErrors = Findings.length === 0 && Advice.some(({ Check }) => Check === RECURRING_ERROR)
  const conclusion = hasOnlyErrors
    ? ONLY_ERRORS
    : `${problems}${Unchecked.length > 0 ? ' in what could be checked' : ''}.`
  const hasOnlyRisks =
    Findings.length > 0 && Findings.every(({ Check }) => ['insecure', 'server-count'].includes(Check))
  return [...(hasOnlyRisks ? [ONLY_RISKS] : []), ...blocks, ...formatUnchecked(Unchecked), conclusion].join('\n\n')
}

function formatFinding({ Severity, Summary, Evidence, Remedy, Commands = [], Manual }: Finding, paint: Paint): string {
  const details = [
    ...Evidence.map((line) => `- ${line}`),
    ...(Remedy === undefined ? [] : [Remedy]),
    ...Commands.map((command) => `  ${command}`),
    `Manual: consul help ${topicOf(Manual)}`,
  ]
  const label = paint(Severity, LABELS[Severity].padEnd(INDENT.length))
  return [label + escapeText(Summary), ...details.map((line) => INDENT + escapeText(line))].join('\n')
}

export function formatUnchecked(unchecked: readonly Unchecked[]): string[] {
  const lines = unchecked.map(({ Subject, Reason }) => escapeText(`  ${Subject}: ${Reason}`))
  return lines.length === 0 ? [] : [['Not checked:', ...lines.sort()].join('\n')]
}

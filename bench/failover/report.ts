/** Formats the results as Markdown tables. */
import { formatTable } from '../table/report.ts'
import { median } from '../table/statistics.ts'
import { FAULTS } from './faults.ts'
import type { Result } from './measure.ts'
import type { Measure } from './probes.ts'

/** All runs of one fault on one product. */
export interface Row {
  fault: string
  product: string
  results: Result[]
  errors: string[]
}

const COLUMNS = { writes: 'no writes', dns: 'no DNS', staleDns: 'stale DNS', staleWatch: 'stale watch' }
const NOTES = { twoHolders: 'two holders', heartbeats: 'no TTL heartbeats', remoteWrites: 'no writes to dc2' }
/** The total is shown if it exceeds the longest outage by this much. */
const REPEATED_SECONDS = 2

const LEGEND = `Seconds of the longest outage at a client agent, while the fault lasts; of several runs, the median and the range.
A write or DNS query that takes over 2 s does not end an outage. Failed writes got an error, or no response within 16 s.
† In at least one run, it lasted or recurred until the fault was ended.`

export function report(rows: Row[]): string {
  const tables = [false, true].flatMap((harmless) => {
    const selected = rows.filter(({ fault }) => (FAULTS[fault]!.harmless ?? false) === harmless)
    const heading = [harmless ? 'harmless fault' : 'fault', 'product', 'elections', 'RPC dials', 'failed writes']
    const lines = selected.map((row, n) => [
      selected[n - 1]?.fault === row.fault ? '' : FAULTS[row.fault]!.title,
      row.product,
      spread(
        row.results.map(({ elections }) => elections),
        0,
      ),
      harmless
        ? spread(
            row.results.map(({ dials }) => dials),
            0,
          )
        : '',
      spread(
        row.results.map(({ failedWrites }) => failedWrites),
        0,
      ),
      ...Object.keys(COLUMNS).map((measure) => cell(row, measure as Measure)),
      notes(row),
    ])
    return lines.length === 0 ? [] : formatTable([[...heading, ...Object.values(COLUMNS), 'also'], ...lines], true)
  })
  return [...tables, LEGEND].join('\n\n')
}

function cell({ results }: Row, measure: Measure): string {
  const figures = results.flatMap((result) => result.figures[measure] ?? [])
  if (figures.length === 0) return ''
  const [longest, total] = [figures.map(({ seconds }) => seconds), figures.map(({ totalSeconds }) => totalSeconds)]
  const repeated = median(total) > median(longest) + REPEATED_SECONDS ? `, ${median(total).toFixed(0)} in all` : ''
  return `${spread(longest, 1)}${repeated}${figures.some(({ unresolved }) => unresolved) ? '†' : ''}`
}

function notes(row: Row): string {
  const { results, errors } = row
  const event = (what: string, times: (number | undefined)[]) => {
    const count = times.filter((time) => time !== undefined).length
    return (
      count > 0 && `${what} at ${spread(times, 1)}${count < times.length ? ` in ${count} of ${times.length} runs` : ''}`
    )
  }
  return [
    ...Object.entries(NOTES).map(([measure, label]) => cell(row, measure as Measure).replace(/^./, `${label}: $&`)),
    event(
      'lock lost',
      results.map(({ lockLostSeconds }) => lockLostSeconds),
    ),
    event(
      'taken over',
      results.map(({ lockTakenSeconds }) => lockTakenSeconds),
    ),
    errors.length > 0 && `${errors.length} of ${errors.length + results.length} runs failed`,
  ]
    .filter(Boolean)
    .join('; ')
}

function spread(optional: (number | undefined)[], digits: number): string {
  const values = optional.filter((value) => value !== undefined)
  if (values.length === 0) return ''
  const [middle, min, max] = [median(values), Math.min(...values), Math.max(...values)].map((n) => n.toFixed(digits))
  return min === max ? middle! : `${middle} (${min} to ${max})`
}

/**
 * What an agent has measured, in the text form of Prometheus (version 0.0.4): running totals, and quantiles of the last
 * ten to twenty seconds. Names are those of github.com/armon/go-metrics, prometheus/prometheus.go.
 */
import { type Labels, quantiles, type Series } from '../../../../base/metrics.ts'
import { processText } from '../../../../host/process/process-text.ts'

const TYPES = { gauge: 'gauge', counter: 'counter', sample: 'summary' }
const QUANTILES = [0.5, 0.9, 0.99]

/** Series that are written in one turn of the event loop. */
const SERIES_IN_TURN = 250
/** One with quantiles takes as long as so many others. */
const SAMPLE_COST = 25

/** @param list by name */
export function* prometheusText(list: readonly Series[]): Generator<string> {
  yield* written(list, ({ name }) => name)
  // Where gauges carry the host's name, dashboards look for the others: Consul shows them, but never sets them.
  const hosted = list.filter(({ kind, name, common, help }) => kind === 'gauge' && help !== '' && name !== common)
  yield* written(hosted, ({ common }) => common)
  yield processText()
}

function* written(list: readonly Series[], nameOf: (series: Series) => string): Generator<string> {
  let text = ''
  let last = ''
  let work = 0
  for (const [i, series] of list.entries()) {
    const value = shownValue(series)
    if (value === undefined && !(series.isDescribed && isAlone(list, i))) continue
    const name = nameOf(series).replaceAll(/[^a-zA-Z0-9_:]/g, '_')
    if (name !== last) {
      text += `# HELP ${name} ${series.help === '' ? name : series.help}\n# TYPE ${name} ${TYPES[series.kind]}\n`
    }
    last = name
    text += series.kind === 'sample' ? summary(name, series) : `${name}${labelText(series.labels)} ${value ?? 0}\n`
    work += series.kind === 'sample' ? SAMPLE_COST : 1
    if (work < SERIES_IN_TURN) continue
    work = 0
    yield text
    text = ''
  }
  yield text
}

function summary(name: string, series: Series): string {
  const { labels, total } = series
  const found = quantiles(series.recent(), QUANTILES)
  const own = labelText(labels)
  return QUANTILES.map((part, i) => `${name}${labelText({ ...labels, quantile: String(part) })} ${found[i]}\n`)
    .concat(`${name}_sum${own} ${total.sum}\n`, `${name}_count${own} ${total.count}\n`)
    .join('')
}

/** undefined where there is nothing to tell. */
function shownValue({ kind, total, isGiven, isDescribed, read }: Series): number | undefined {
  if (kind !== 'gauge') return total.count === 0 ? undefined : total.sum
  if (!isGiven) return undefined
  const value = read()
  return Number.isNaN(value) && !isDescribed ? undefined : value
}

/** What is described stands for its family until there is one with labels: beside those, a 0 would be one more. */
function isAlone(list: readonly Series[], at: number): boolean {
  const { name } = list[at]!
  for (let i = at + 1; list[i]?.name === name; i++) if (shownValue(list[i]!) !== undefined) return false
  return true
}

function labelText(labels: Labels): string {
  const pairs = Object.entries(labels).map(
    ([name, value]) => `${name.replaceAll(/[^a-zA-Z0-9_]/g, '_')}=${escapeLabel(value)}`,
  )
  return pairs.length === 0 ? '' : `{${pairs.join(',')}}`
}

function escapeLabel(value: string): string {
  return `"${value.replaceAll('\\', '\\\\').replaceAll('"', '\\"').replaceAll('\n', '\\n')}"`
}
